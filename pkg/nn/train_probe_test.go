package nn

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// probe commits the probe of a batch if one is due, so that the next Gradient computes all records.
func probe(t *testing.T, tr *Trainer, b *Batch) {
	t.Helper()
	if !tr.Probing() {
		return
	}
	if err := tr.Gradient(b, nil); err != nil {
		t.Fatal(err)
	}
	if o, err := tr.commit(); err != nil || !o.Probe || !o.Repeat || tr.Probing() {
		t.Fatalf("a probe ended with %+v, %v", o, err)
	}
}

// repeatJobs returns small jobs of each kind.
func repeatJobs() map[string]checkedNetwork {
	all := networks()
	words := inputOf(Value{Shape: []int{3}, Tokens: 5000}, Target{Kind: TargetClass, Classes: 2})
	jobs := map[string]checkedNetwork{"conv": all["conv"], "gpt": all["gpt"],
		"table":  {classSpec(1, layers(l("dense", "units", 16), l("relu"), l("dense", "units", 2))), classInput(2, 6)},
		"sparse": {classSpec(1, layers(l("embedding", "dim", 8), l("flatten"), l("dense", "units", 2))), words},
		// The head, then B, then A get their first gradient.
		"lora": {classSpec(1, layers(l("dense", "units", 16, "lora_rank", 4), l("tanh"), l("dense", "units", 2, "init", "zeros"))), classInput(2, 6)},
	}
	for name, n := range jobs {
		n.spec.Optimizer, n.spec.Schedule = makeNode("adam", "lr", 0.02), makeNode("cosine", "warmup", 10)
		n.spec.Epochs, n.spec.StepsPerEpoch, n.spec.GlobalBatch = 1, 100, 32
		jobs[name] = n
	}
	return jobs
}

// A job of 100 steps repeats none, or one in 8 bits, which have no range to spare. Its probes compute less than half
// a step. It sees few batches, so it learns them by heart and its gradients vary widely.
func TestStepsAreNotRepeated(t *testing.T) {
	tier.Compute(t)
	for name, n := range repeatJobs() {
		for _, c := range tier.Sample(t, tier.CI, 5, []struct{ lanes, bits int }{{1, 32}, {4, 32}, {8, 32}, {8, 16}, {8, 8}}) {
			t.Run(fmt.Sprint(name, c), func(t *testing.T) {
				n.spec.Lanes, n.spec.GradientBits = c.lanes, c.bits
				tr, probed := newTrainer(t, mustPlan(t, n.spec, n.in), 32, c.lanes), 0
				allowed := map[int]int{8: 1}[c.bits]
				for s := range 100 {
					b := makeBatch(n.in, s%5, slices.Repeat([]int{32 / c.lanes}, c.lanes)...)
					if b.Step = s; tr.Probing() {
						probe(t, tr, b)
						probed += tr.exec.run.Part.Len()
					}
					_, repeats, err := step([]*Trainer{tr}, []*Batch{b})
					if allowed -= repeats; err != nil || allowed < 0 {
						t.Fatalf("step %d was repeated %d times: %v", s, repeats, err)
					}
				}
				if want := map[bool]int{false: 4, true: 12}[name == "lora"]; probed != want {
					t.Errorf("probes computed %d records, want %d", probed, want)
				}
			})
		}
	}
}

// Local steps are not repeated either. If one is, the outcome of the round says so.
func TestLocalStepsAreNotRepeated(t *testing.T) {
	for name, n := range repeatJobs() {
		n.spec.Lanes = 4
		tr := newTrainer(t, mustPlan(t, localSpec(n.spec), n.in), 8, 4)
		r := tr.Replicas()
		for round := range 11 {
			want := 0
			for lane := range 4 {
				for s := range 3 {
					b := pick(n.in, makeBatch(n.in, (3*round+s)%5, 8, 8, 8, 8), lane)
					if round == 10 && name == "table" && s == 2 && lane > 1 {
						tr.grad.Eng.Scale(b.Inputs[0].F32, 1e5)
						want = 1
					}
					if err := r.Step(b); err != nil {
						t.Fatal(name, err)
					}
				}
			}
			if err := r.Gradient(nil, nil); err != nil {
				t.Fatal(name, err)
			}
			if o, err := r.Commit(); err != nil || o.LocalRepeats != want {
				t.Errorf("%s, round %d: %d repeated steps, want %d: %v", name, round, o.LocalRepeats, want, err)
			}
		}
	}
}

// However large one lane or all of them grow, a step is either repeated or has the update of float
// gradients. One lane has more room than all.
func TestSumsUseTheirWholeRange(t *testing.T) {
	in := inputOf(Value{Shape: []int{3}}, Target{Kind: TargetValue})
	spec := classSpec(8, layers(l("dense", "units", 1, "init", "zeros")))
	spec.Loss, spec.Metrics = makeNode("mse"), nil
	batch := func(lanes int, factor float32) *Batch {
		b := makeBatch(in, 0, 1, 1, 1, 1, 1, 1, 1, 1)
		b.Inputs[0].F32, b.Targets[0].F32 = slices.Repeat([]float32{1, -0.5, 0.25}, 8), slices.Repeat([]float32{0.499}, 8)
		for i := range lanes {
			b.Targets[0].F32[7-i] *= factor
		}
		return b
	}
	for _, c := range []struct {
		lanes int
		room  float32
	}{{1, 25}, {8, 4}} {
		for factor := float32(1); factor < 64; factor++ {
			var weights [2][]float32
			for i, exact := range []bool{false, true} {
				spec.Exact = exact
				tr := newTrainer(t, mustPlan(t, spec, in), 8, 8)
				tr.grad.Exponents[0], tr.grad.Exponents[1] = 1, 1 // as after gradients just below 1
				_, repeats, err := step([]*Trainer{tr}, []*Batch{batch(c.lanes, factor)})
				if err != nil || exact && (repeats > 0) != (factor > c.room) {
					t.Fatalf("%d lanes, %v times larger: %d repeats, %v", c.lanes, factor, repeats, err)
				}
				weights[i] = tr.params.Flat
			}
			for k, want := range weights[0] {
				if got := weights[1][k]; math.Abs(float64(got-want)) > 1e-6*math.Abs(float64(want)) {
					t.Fatalf("%d lanes, %v times larger: weight %d is %v, want %v", c.lanes, factor, k, got, want)
				}
			}
		}
	}
}

// A spike in one lane is not clipped in 16 and 8 bits.
func TestQuantizedSumsKeepSpikes(t *testing.T) {
	in := inputOf(Value{Shape: []int{1}}, Target{Kind: TargetValue})
	spec := classSpec(2, layers(l("dense", "units", 1, "init", "zeros")))
	spec.Loss, spec.Metrics, spec.Optimizer = makeNode("mse"), nil, makeNode("sgd", "lr", 1)
	for _, spike := range []float32{3, 5, 20, 60} {
		var want float32
		for _, spec.GradientBits = range []int{32, 16, 8} {
			tr, b := newTrainer(t, mustPlan(t, spec, in), 2, 2), makeBatch(in, 0, 1, 1)
			b.Inputs[0].F32, b.Targets[0].F32 = []float32{1, 1}, []float32{0, spike / 2}
			tr.grad.Exponents[0], tr.grad.Exponents[1] = 2, 2 // as after gradients just below 1
			if _, _, err := step([]*Trainer{tr}, []*Batch{b}); err != nil {
				t.Fatal(err)
			}
			got := tr.params.Flat[0]
			if want = cmp.Or(want, got); !(got/want >= 0.95) {
				t.Errorf("a spike of %v in %d bits moves the weight to %v, want %v", spike, spec.GradientBits, got, want)
			}
		}
	}
}

// The check for overflow relies on Uses: no lane adds more to a sum than that many times its maximum.
func TestMaximaBoundTheSums(t *testing.T) {
	for name, n := range networks() {
		n.spec.Lanes = 1
		tr, b := newTrainer(t, mustPlan(t, n.spec, n.in), 12, 1), makeBatch(n.in, 0, 12)
		if _, _, err := step([]*Trainer{tr}, []*Batch{b}); err != nil {
			t.Fatal(name, err)
		}
		probe(t, tr, b)
		if err := tr.Gradient(b, nil); err != nil {
			t.Fatal(name, err)
		}
		for _, j := range tr.plan.g.Order {
			p, sums := tr.plan.g.Params[j], tr.grad.Views[j]
			bound := float64(max(p.Uses, 1)) * (float64(tr.grad.Maxima[j])*float64(sums.Scale) + 0.5)
			if i := slices.IndexFunc(sums.Int, func(q int32) bool { return math.Abs(float64(q)) > bound }); i >= 0 && bound < math.MaxInt32 {
				t.Errorf("%s: %s has the sum %d, above its bound %v", name, p.FullName, sums.Int[i], bound)
			}
		}
	}
}

// In an inverted bottleneck, later layers of batch_norm undo the scale of the first and the bias of the last.
func TestProbesOfGradientsThatCancel(t *testing.T) {
	block := [][]any{l("conv2d", "filters", 16, "kernel", 1), l("batch_norm"), l("relu"),
		l("conv2d", "filters", 16, "kernel", 3, "padding", 1, "groups", 16, "bias", false), l("batch_norm"), l("relu"),
		l("conv2d", "filters", 12, "kernel", 1, "bias", false), l("batch_norm")}
	spec := classSpec(8, layers(append(slices.Repeat(block, 4), l("global_avg_pool"), l("dense", "units", 4))...))
	spec.Optimizer, spec.Epochs, spec.StepsPerEpoch = makeNode("adamw", "lr", 1e-4), 1, 24
	in := classInput(4, 3, 8, 8)
	tr := newTrainer(t, mustPlan(t, spec, in), 16, 8)
	for s := range 24 {
		b := makeBatch(in, s, slices.Repeat([]int{2}, 8)...)
		probe(t, tr, b)
		if _, repeats, err := step([]*Trainer{tr}, []*Batch{b}); err != nil || repeats > 0 {
			t.Fatalf("step %d was repeated %d times: %v", s, repeats, err)
		}
	}
}

// The first update multiplies a scale of 1e-6, as ConvNeXt has, and with it the gradients of its branch.
func TestProbesAfterATinyScaleHasGrown(t *testing.T) {
	spec := classSpec(8, layers(l("dense", "units", 16, "name", "x"), l("dense", "units", 16), l("gelu"), l("scale", "initial", 1e-6, "name", "y"),
		l("add", "from", []string{"x", "y"}), l("dense", "units", 4)))
	spec.Optimizer, spec.Epochs, spec.StepsPerEpoch = makeNode("adamw", "lr", 1e-3), 1, 24
	in := classInput(4, 6)
	tr := newTrainer(t, mustPlan(t, spec, in), 32, 8)
	for s := range 24 {
		b := makeBatch(in, s, slices.Repeat([]int{4}, 8)...)
		probe(t, tr, b)
		if _, repeats, err := step([]*Trainer{tr}, []*Batch{b}); err != nil || repeats > 0 {
			t.Fatalf("step %d was repeated %d times: %v", s, repeats, err)
		}
	}
}
