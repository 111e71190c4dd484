package nn

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/numerics/bitpack"
	"github.com/lockstep-ml/lockstep/internal/testing/alloctest"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Quantized sums have the same bits for one rank, for several, in turns and on every
// instruction set, in every network. A step allocates nothing.
func TestRanksDoNotMatterToQuantizedSums(t *testing.T) {
	tier.Compute(t)
	slowest := newEngineOf(t, tensor.Config{ISA: tensor.ISAs()[0], Threads: 2})
	all := networks()
	words := all["gpt"]
	words.in = inputOf(Value{Shape: []int{3}, Tokens: 300}, Target{Kind: TargetClass, Classes: 300, Shape: []int{3}})
	words.spec = classSpec(5, layers(l("embedding", "dim", 6), l("dense", "units", 300)))
	all["vocabulary"] = words
	words.spec = classSpec(5, layers(l("embedding", "dim", 6, "name", "e"), l("batch_norm"), l("dense", "units", 300, "tie", "e")))
	all["tied vocabulary"] = words
	for name, n := range tier.SampleKeys(t, tier.CI, 5, all) {
		n.spec.Lanes, n.spec.GradientBits = 5, 4<<(len(name)%3)
		plan := mustPlan(t, n.spec, n.in)
		whole := newTrainer(t, plan, 12, 5)
		ranks := []*Trainer{newTrainer(t, plan, 12, 2), newTrainer(t, plan, 12, 1), newTrainer(t, plan, 12, 2)}
		other, err := NewTrainer(slowest, plan, 12, 5)
		if err != nil {
			t.Fatal(err)
		}
		other.Init()
		for s := range 3 {
			b := makeBatch(n.in, s, 4, 2, 0, 3, 2)
			want, _, err := step([]*Trainer{whole}, []*Batch{b})
			if err != nil {
				t.Fatal(name, err)
			}
			if _, _, err := step([]*Trainer{other}, []*Batch{b}); err != nil {
				t.Fatal(name, err)
			}
			got, _, err := step(ranks, []*Batch{pick(n.in, b, 0, 3), pick(n.in, b, 2), pick(n.in, b, 1, 4)})
			if err != nil || got.Loss != want.Loss {
				t.Fatalf("%s step %d: %+v %v, want %+v", name, s, got, err, want)
			}
			for _, r := range append(ranks, other) {
				sameState(t, whole, r)
			}
		}
		b := makeBatch(n.in, 3, 4, 2, 0, 3, 2)
		if allocs := alloctest.PerRun(3, func() {
			if err := whole.Gradient(b, nil); err != nil {
				t.Fatal(err)
			}
			if _, err := whole.Commit(); err != nil {
				t.Fatal(err)
			}
		}); allocs > 0 {
			t.Errorf("%s: a step allocates %v times", name, allocs)
		}
	}
}

// settleExponents takes steps at a learning rate of 0, until the exponents follow the batch.
func settleExponents(t *testing.T, tr *Trainer, b *Batch) {
	t.Helper()
	for b.Step = range 20 {
		if _, _, err := step([]*Trainer{tr}, []*Batch{b}); err != nil {
			t.Fatal(err)
		}
	}
}

// leastSquares returns the sum over the records of the gradient of a linear model at 0, in float64.
func leastSquares(b *Batch, inputs, outputs int) []float64 {
	g := make([]float64, outputs*inputs)
	for r := range b.Len() {
		for i := range g {
			g[i] -= 2 * float64(b.Targets[0].F32[r*outputs+i/inputs]) * float64(b.Inputs[0].F32[r*inputs+i%inputs])
		}
	}
	return g
}

// The sum is unbiased, has its width in the all-gather, and its error does not grow with the lanes.
//
// Stochastic rounding to a spacing s has a mean variance of s²/6. In 4 bits, the largest of 64 sums is about 2.6 σ,
// and their spacing below 2/7 of that: an error of up to 0.30 σ. The unit of V lanes aims at a largest sum of 4√V, so their
// error √(V/6) is 0.27 σ, or 0.32 σ while the unit alternates between two powers of two, and it widens the block
// by 5 %. Together that is 0.45. 8 bits have a sixteenth of it. 16 bits are limited by quant.Limit and the margin of the exponent.
func TestErrorOfQuantizedSums(t *testing.T) {
	tier.Compute(t)
	const inputs, outputs, draws = 64, 32, 64
	in := inputOf(Value{Shape: []int{inputs}}, Target{Kind: TargetValue, Shape: []int{outputs}})
	for bits, most := range map[int]float64{4: 0.45, 8: 0.03, 16: 0.0005} {
		fewer := map[int]float64{} // by lanes: the error with a quarter of them, whose sums are exactly a bit narrower
		for _, lanes := range []int{8, 16, 32, 64, 256} {
			spec := classSpec(lanes, layers(l("dense", "units", outputs, "init", "zeros", "bias", false)))
			spec.Loss, spec.Metrics, spec.Optimizer, spec.GradientBits = makeNode("mse"), nil, makeNode("sgd", "lr", 0), bits
			tr, b := newTrainer(t, mustPlan(t, spec, in), 2*lanes, lanes), makeBatch(in, 0, slices.Repeat([]int{2}, lanes)...)
			settleExponents(t, tr, b)
			want, bias := leastSquares(b, inputs, outputs), make([]float64, inputs*outputs)
			var signal, noise, left float64
			for b.Step = range draws {
				if err := tr.Gradient(b, nil); err != nil {
					t.Fatal(err)
				}
				tr.grad.Quantizer.Finish()
				if size := len(bitpack.Append(nil, tr.grad.Ints)); 8*size > len(want)*bits+len(want)/4 {
					t.Fatalf("%d bits, %d lanes: %d sums take %d bytes", bits, lanes, len(want), size)
				}
				for i, q := range tr.grad.Ints {
					off := math.Ldexp(float64(q), int(tr.grad.Exponents[0])-tr.plan.g.FixedPoint().Shift(0)) - want[i]
					signal, noise, bias[i] = signal+want[i]*want[i], noise+off*off, bias[i]+off
				}
				if _, err := tr.Commit(); err != nil {
					t.Fatal(err)
				}
			}
			for _, off := range bias {
				left += off * off
			}
			relative := math.Sqrt(noise / signal)
			t.Logf("%d bits, %d lanes: relative error %.5f", bits, lanes, relative)
			if fewer[4*lanes] = relative; fewer[lanes] > 0 && relative > 1.15*fewer[lanes] {
				t.Errorf("%d bits: relative error %.5f with %d lanes, and %.5f with a quarter of them", bits, relative, lanes, fewer[lanes])
			}
			if relative > most || left > 1.25*noise { // independent errors add up in squares
				t.Errorf("%d bits, %d lanes: relative error %.5f, want at most %v; the errors add up to %.2f times their squares", bits, lanes, relative, most, left/noise)
			}
		}
	}
}

// Beside sums of 8 bits, statistics take less than a quarter of the usual words, and say the
// same.
func TestBriefStatistics(t *testing.T) {
	tier.From(t, tier.CI)
	for name, n := range networks() {
		n.spec.Lanes = 5
		full := newTrainer(t, mustPlan(t, n.spec, n.in), 12, 5)
		n.spec.GradientBits = 8
		brief := newTrainer(t, mustPlan(t, n.spec, n.in), 12, 5)
		own := len(full.Stats()) - 5*(2*full.plan.g.Layout.Sums+len(full.plan.g.Params)) // of layers and metrics
		if got, usual := len(brief.Stats()), len(full.Stats())-own; own == 0 && 4*got > usual || got > usual/3+own+5 {
			t.Errorf("%s: %d words, usually %d, of which %d cannot be shorter", name, got, usual+own, own)
		}
		b := makeBatch(n.in, 0, 4, 2, 0, 3, 2)
		want, _, err := step([]*Trainer{full}, []*Batch{b})
		if err != nil {
			t.Fatal(name, err)
		}
		got, _, err := step([]*Trainer{brief}, []*Batch{b})
		if err != nil || got.Records != want.Records || math.Abs(got.Loss-want.Loss) > 1e-5*math.Abs(want.Loss) {
			t.Errorf("%s: %+v %v, want %+v", name, got, err, want)
		}
		for i, m := range got.Metrics {
			if math.Abs(m-want.Metrics[i]) > 1e-5*max(1, math.Abs(want.Metrics[i])) {
				t.Errorf("%s: metric %d is %v, want %v", name, i, m, want.Metrics[i])
			}
		}
	}
}

// A loss that is not a number ends the job on all ranks, whoever has the lane.
func TestBriefStatisticsOfADivergedLane(t *testing.T) {
	in := classInput(3, 4)
	spec := classSpec(2, layers(l("dense", "units", 3)))
	spec.GradientBits = 8
	ranks := []*Trainer{newTrainer(t, mustPlan(t, spec, in), 4, 1), newTrainer(t, mustPlan(t, spec, in), 4, 1)}
	b := makeBatch(in, 0, 2, 2)
	b.Inputs[0].F32[len(b.Inputs[0].F32)-1] = float32(math.NaN())
	for _, probe := range []bool{true, false} {
		if err := gradients(ranks, []*Batch{pick(in, b, 0), pick(in, b, 1)}); err != nil {
			t.Fatal(err)
		}
		sumRanks(ranks)
		for i, r := range ranks {
			if o, err := r.Commit(); o.Probe != probe || !probe && (!errors.Is(err, ErrNotFinite) || !strings.Contains(err.Error(), "lane 1")) {
				t.Errorf("rank %d: %+v, error %v; want a probe, then an error about lane 1", i, o, err)
			}
		}
	}
}

func TestQuantizedSumsAreChecked(t *testing.T) {
	in := classInput(5, 4)
	for _, c := range []struct {
		bits, lanes int
		fast        bool
		want        string
	}{
		{8, 1024, false, ""},
		{16, 1024, false, ""},
		{12, 2, false, "quantized to 12 bits"},
		{4, 64, false, ""},
		{8, 2, true, "needs exact arithmetic"},
		{32, 2, true, ""},
	} {
		spec := classSpec(c.lanes, layers(l("dense", "units", 5)))
		spec.GradientBits, spec.Exact = c.bits, !c.fast
		_, err := NewPlan(spec, in)
		if (err == nil) != (c.want == "") || !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%d bits, %d lanes, fast %t: %v, want %q", c.bits, c.lanes, c.fast, err, c.want)
		}
	}
}

// The gradient of a rare token is as precise as that of a frequent one, if its row has a block to itself.
// TestRareTokensAreUnbiased covers rows that share blocks.
func TestRareTokensKeepTheirPrecision(t *testing.T) {
	in := inputOf(Value{Shape: []int{1}, Tokens: 300}, Target{Kind: TargetClass, Classes: 300})
	spec := classSpec(4, layers(l("embedding", "dim", 64), l("flatten"), l("dense", "units", 300, "bias", false)))
	spec.Optimizer = makeNode("sgd", "lr", 0)
	var sums [2]*Trainer
	var means [2][][]float32
	for i, bits := range []int{32, 8} {
		spec.GradientBits = bits
		sums[i] = newTrainer(t, mustPlan(t, spec, in), 16, 4)
		tr, b := sums[i], makeBatch(in, 0, 4, 4, 4, 4)
		settleExponents(t, tr, b)
		if err := tr.Gradient(b, nil); err != nil {
			t.Fatal(err)
		}
		if q := tr.grad.Quantizer; q != nil {
			q.Finish()
		}
		means[i] = meanGradients(tr)
	}
	for _, j := range []int{0, 1} { // both weights
		for row := range 300 {
			want, got := means[0][j][64*row:][:64], means[1][j][64*row:][:64]
			top := sums[0].grad.Eng.MaxAbs(want)
			for k := range want {
				if math.Abs(float64(got[k]-want[k])) > 0.1*float64(top) {
					t.Fatalf("%s, row %d: gradient %g, want %g; the row's largest is %g", sums[0].plan.g.Params[j].FullName, row, got[k], want[k], top)
				}
			}
		}
	}
}

func TestUnderflow(t *testing.T) {
	in := inputOf(Value{Shape: []int{4}}, Target{Kind: TargetValue})
	for _, c := range []struct {
		bits  int
		fast  bool
		first float32 // factor of the first column
		want  string
	}{
		{32, false, 1e4, ""},
		{32, false, 1e10, "75 % of the gradient of 0.weight underflows in int32"},
		{32, true, 1e10, ""},
		{8, false, 1, ""},
		{8, false, 1e4, "75 % of the gradient of 0.weight underflows in int8"},
		{16, false, 1e3, ""},
	} {
		spec := classSpec(2, layers(l("dense", "units", 1)))
		spec.Loss, spec.Metrics, spec.GradientBits, spec.Exact = makeNode("mse"), nil, c.bits, !c.fast
		plan := mustPlan(t, spec, in)
		tr, other, b := newTrainer(t, plan, 16, 2), newTrainer(t, plan, 16, 2), makeBatch(in, 0, 8, 8)
		for i := 0; i < len(b.Inputs[0].F32); i += 4 {
			b.Inputs[0].F32[i] *= c.first
		}
		if got, err := tr.Underflow(b); err != nil || (got == "") != (c.want == "") || !strings.HasPrefix(got, c.want) {
			t.Errorf("%+v: %q, %v", c, got, err)
		}
		for _, x := range []*Trainer{tr, other} {
			if _, _, err := step([]*Trainer{x}, []*Batch{b}); err != nil {
				t.Fatal(err)
			}
		}
		sameState(t, tr, other)
	}
}

// The rows of improbable tokens underflow without a warning. Badly scaled inputs of their layer get one.
func TestUnderflowInAVocabulary(t *testing.T) {
	in := classInput(300, 4)
	for first, want := range map[float32]string{1: "", 1e10: "75 % of the gradient of 0.weight underflows in int32"} {
		tr := newTrainer(t, mustPlan(t, classSpec(2, layers(l("dense", "units", 300, "init", "zeros"))), in), 16, 2)
		bias, b := tr.params.Values[1], makeBatch(in, 0, 8, 8)
		for class := 10; class < len(bias); class++ {
			bias[class] = -25
		}
		for i := 0; i < len(b.Inputs[0].F32); i += 4 {
			b.Inputs[0].F32[i] *= first
		}
		if got, err := tr.Underflow(b); err != nil || (got == "") != (want == "") || !strings.HasPrefix(got, want) {
			t.Errorf("first column times %g: %q, %v", first, got, err)
		}
	}
}
