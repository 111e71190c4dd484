package nn

import (
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/numerics/bitpack"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

var rareTable = flag.Bool("rare-tokens", false, "train the models with rare tokens of bench/results/mixed-precision.md, and print their rows")

// nextToken returns a network with two tables that have a row for each token.
func nextToken(tokens, dim int) (Spec, Input) {
	return classSpec(4, layers(l("embedding", "dim", dim), l("flatten"), l("dense", "units", tokens))),
		inputOf(Value{Shape: []int{1}, Tokens: tokens}, Target{Kind: TargetClass, Classes: tokens})
}

// roundings repeats one quantized gradient of four lanes with new random numbers.
type roundings struct {
	*Trainer
	batch *Batch
	want  []float64 // the sums of int32, in the units and the layout of the quantized ones
}

func newRoundings(t *testing.T, spec Spec, in Input, bits int) roundings {
	t.Helper()
	settled := func(bits int) roundings {
		spec.Optimizer, spec.GradientBits = makeNode("sgd", "lr", 0), bits
		r := roundings{Trainer: newTrainer(t, mustPlan(t, spec, in), 16, 4), batch: makeBatch(in, 0, 4, 4, 4, 4)}
		settleExponents(t, r.Trainer, r.batch)
		r.draw(t)
		return r
	}
	exact, r := settled(32), settled(bits)
	r.want = make([]float64, len(r.grad.Ints))
	for j, p := range r.plan.g.Params {
		for i, sum := range exact.grad.Views[j].Int {
			r.want[p.DenseAt+i] = float64(sum) * exact.unit(j) / r.unit(j)
		}
	}
	return r
}

// unit returns what 1 stands for in the sums of parameter j.
func (r roundings) unit(j int) float64 {
	return math.Ldexp(1, int(r.grad.Exponents[j])-r.plan.g.FixedPoint().Shift(j))
}

// draw returns the sums of the lanes. Quantizer.Finish rounds their blocks in place.
func (r roundings) draw(t *testing.T) []int32 {
	t.Helper()
	r.batch.Step++
	if err := r.Gradient(r.batch, nil); err != nil {
		t.Fatal(err)
	}
	return r.grad.Ints
}

// spacing bounds the distance of the values that the block of sum i is rounded to: the smallest power
// of two with which the block fits is below twice its maximum over the levels. Each lane may add 1 to that maximum.
func (r roundings) spacing(i int) float64 {
	from := i - i%bitpack.Block
	top := largest(r.want[from:min(from+bitpack.Block, len(r.want))]) + 4
	return 2 * top / (math.Ldexp(1, r.plan.g.Spec.GradientBits-1) - 1)
}

func largest(v []float64) float64 { return max(slices.Max(v), -slices.Min(v)) }

// checkUnbiased compares the mean of every sum with int32, before and after its block is rounded.
// Stochastic rounding to a spacing s has a variance of at most s²/4, so that of four lanes is at most 1.
// The bounds are five standard deviations. It returns the rounded means.
func (r roundings) checkUnbiased(t *testing.T, draws int) []float64 {
	t.Helper()
	lanes, rounded, weight := make([]float64, len(r.want)), make([]float64, len(r.want)), 1/float64(draws)
	add := func(mean []float64, sums []int32) {
		for i, sum := range sums {
			mean[i] += weight * float64(sum)
		}
	}
	for range draws {
		add(lanes, r.draw(t))
		r.grad.Quantizer.Finish()
		add(rounded, r.grad.Ints)
	}
	for i, want := range r.want {
		if bound := 5 * math.Sqrt(weight); math.Abs(lanes[i]-want) > bound || math.Abs(rounded[i]-want) > bound*math.Hypot(1, r.spacing(i)/2) {
			t.Fatalf("%d bits: sum %d is %.2f on average, and %.2f once rounded; want %.2f", r.plan.g.Spec.GradientBits, i, lanes[i], rounded[i], want)
		}
	}
	return rounded
}

func TestQuantizedSumsAreUnbiased(t *testing.T) {
	spec := classSpec(4, layers(l("dense", "units", 40), l("tanh"), l("dense", "units", 5)))
	for _, bits := range []int{16, 8, 4} {
		newRoundings(t, spec, classInput(5, 30), bits).checkUnbiased(t, 400)
	}
}

// Blocks ignore rows, so the row of a rare token can share a block with one that is a hundred times larger.
// Each of the four lanes is off by less than a unit of the tensor. The rounding of a shared block can then
// make most of the small row 0, but keeps its mean.
func TestRareTokensAreUnbiased(t *testing.T) {
	tier.From(t, tier.CI)
	tier.Compute(t)
	const draws = 400
	for _, dim := range []int{16, 32, 64, 96} {
		spec, in := nextToken(300, dim)
		r := newRoundings(t, spec, in, 8)
		lanes := slices.Clone(r.grad.Ints)
		mean := r.checkUnbiased(t, draws)
		var got, want, variance float64 // of the magnitudes of all coarse sums together, in spacings
		var before, after float64       // the largest errors, over the maximum of their row
		for _, p := range r.plan.g.Params[:2] {
			for row := p.DenseAt; row < p.DenseAt+p.Size(); row += dim {
				top := largest(r.want[row:][:dim])
				for i := row; i < row+dim; i++ {
					s := r.spacing(i)
					if math.Abs(float64(lanes[i])-r.want[i]) >= 4 || math.Abs(float64(r.grad.Ints[i])-r.want[i]) > 4+s {
						t.Fatalf("width %d, %s: sum %d is %d, or %d once rounded; want %.1f in a row up to %.1f", dim, p.FullName, i, lanes[i], r.grad.Ints[i], r.want[i], top)
					}
					if top > 0 {
						before, after = max(before, math.Abs(float64(lanes[i])-r.want[i])/top), max(after, math.Abs(float64(r.grad.Ints[i])-r.want[i])/top)
					}
					// Rounding to nearest would make these 0. Rounding x to a spacing s has a variance below |x|·s.
					if x := math.Abs(r.want[i]); s > 0.1*top && x > 0 && x < s/4 {
						got, want, variance = got+mean[i]/math.Copysign(s, r.want[i]), want+x/s, variance+((x+1)*s+1)/(s*s*draws)
					}
				}
			}
		}
		t.Logf("width %d: the lanes are off by up to %.2f of a row's maximum, and the rounded sums by %.2f", dim, before, after)
		if dim >= 32 && before > 0.1 { // at 16, the maximum of a row can be below the 40 units that imply this
			t.Errorf("width %d: want the lanes within a tenth", dim)
		}
		if dim == bitpack.Block && after <= 0.1 { // each row of the output layer is a block, so none is coarse
			continue
		}
		bound := 4 * math.Sqrt(variance) / want
		if t.Logf("width %d: coarse sums keep %.3f ± %.3f of their size", dim, got/want, bound); !(math.Abs(got/want-1) < bound && bound < 0.1) {
			t.Errorf("width %d: want 1, and enough coarse sums to know that within a tenth", dim)
		}
	}
}

// zipfJob trains nextToken with Adam on tokens whose frequencies follow Zipf's law. Their ids are shuffled, so
// rare and frequent tokens share blocks. A token follows itself in three records of four.
type zipfJob struct{ tokens, dim, steps, seeds int }

// rareLoss returns the loss of the trained model on the rarer half of the tokens, with gradients of the given bits.
func (j zipfJob) rareLoss(t *testing.T, bits int, seed uint64) float64 {
	spec, in := nextToken(j.tokens, j.dim)
	spec.GradientBits = bits
	return j.rareLossOf(t, spec, in, 16, seed)
}

// rareLossOf is like rareLoss for any network of four lanes, each of which has the given number of tokens.
func (j zipfJob) rareLossOf(t *testing.T, spec Spec, in Input, lane int, seed uint64) float64 {
	spec.Optimizer, spec.Seed, spec.StepsPerEpoch, spec.Metrics = makeNode("adam", "lr", 0.01), seed, j.steps, nil
	tr, rng := newTrainer(t, mustPlan(t, spec, in), j.tokens/2, 4), rand.New(rand.NewPCG(seed, 1))
	loss := func(b *Batch) float64 {
		o, _, err := step([]*Trainer{tr}, []*Batch{b})
		if err != nil {
			t.Fatal(err)
		}
		return o.Loss
	}
	ids, zipf, b := rng.Perm(j.tokens), rand.NewZipf(rng, 1.1, 1, uint64(j.tokens-1)), makeBatch(in, 0, lane, lane, lane, lane)
	for b.Step = range j.steps {
		x, y := b.Inputs[0].I32, b.Targets[0].I32
		for i := range x {
			x[i] = int32(ids[zipf.Uint64()])
			if y[i] = x[i]; rng.IntN(4) == 0 {
				y[i] = int32(ids[zipf.Uint64()])
			}
		}
		loss(b)
	}
	b = makeBatch(in, j.steps, slices.Repeat([]int{j.tokens / 8}, 4)...)
	for i, id := range ids[j.tokens/2:] {
		b.Inputs[0].I32[i], b.Targets[0].I32[i] = int32(id), int32(id)
	}
	return loss(b)
}

// rareLosses returns the loss of each seed, and their mean.
func (j zipfJob) rareLosses(t *testing.T, bits int) (all []float64, mean float64) {
	for seed := range j.seeds {
		all = append(all, j.rareLoss(t, bits, uint64(seed+1)))
		mean += all[seed] / float64(j.seeds)
	}
	return all, mean
}

// Adam scales small gradients up, and their noise with them. Still, int8 costs rare tokens less than 1 % of
// their loss, which is what bench/quality counts as the same quality.
func TestRareTokensAreLearned(t *testing.T) {
	tier.From(t, tier.CI)
	tier.Compute(t)
	jobs := []zipfJob{{320, 16, 300, 3}, {320, 32, 300, 3}}
	if *rareTable {
		jobs = nil
		for _, size := range [][2]int{{320, 300}, {320, 2000}, {2048, 1000}} {
			for _, dim := range []int{16, 32, 64} {
				jobs = append(jobs, zipfJob{size[0], dim, size[1], 4})
			}
		}
	}
	for _, j := range jobs {
		exact, want := j.rareLosses(t, 32)
		quantized, got := j.rareLosses(t, 8)
		if guess := math.Log(float64(j.tokens)); !(got < 1.01*want && want < guess-0.5) {
			t.Errorf("%+v: rare tokens have the loss %.3f in int8, %.3f in int32 and %.3f by guessing", j, got, want, guess)
		}
		if *rareTable {
			coarse, _ := j.rareLosses(t, 4)
			fmt.Printf("| %d | %d | %d | %.3f (%.3f to %.3f) | %s | %s |\n", j.tokens, j.steps, j.dim, want, slices.Min(exact), slices.Max(exact),
				percentAbove(quantized, exact), percentAbove(coarse, exact))
		}
	}
}

// In int8, the gradients of many logits are quantized with one scale. The true token's gradient is far larger than a rare
// token's, so the latter could be rounded to zero.
func TestRareTokensAreLearnedByAMixedOutputLayer(t *testing.T) {
	tier.From(t, tier.All)
	tier.Compute(t)
	const seeds = 3
	j := zipfJob{tokens: 4096, dim: 128, steps: 400}
	var float32Loss, mixedLoss float64
	for seed := range uint64(seeds) {
		spec, in := classSpec(4, layers(l("embedding", "dim", j.dim), l("dense", "units", j.tokens))), languageInput(1, j.tokens, false)
		float32Loss += j.rareLossOf(t, spec, in, 64, seed+1) / seeds

		spec.Mixed, spec.MoreMixedLayers = true, true
		if output := mustPlan(t, spec, in).g.Nodes[1]; !output.Mixed || !output.MixedLanes {
			t.Fatal("the output layer does not multiply in int8")
		}
		mixedLoss += j.rareLossOf(t, spec, in, 64, seed+1) / seeds
	}

	guess := math.Log(float64(j.tokens))
	t.Logf("rare tokens have the loss %.3f in int8, %.3f in float32 and %.3f by guessing", mixedLoss, float32Loss, guess)
	if !(float32Loss < guess-0.5) {
		t.Error("the job does not learn the rare tokens even in float32")
	}
	if !(mixedLoss < 1.01*float32Loss) {
		t.Error("int8 costs the rare tokens more than 1% of their loss")
	}
}

// percentAbove formats the mean and the range of the relative differences of pairs.
func percentAbove(got, want []float64) string {
	all, mean := make([]float64, len(got)), 0.0
	for i := range all {
		all[i] = 100 * (got[i]/want[i] - 1)
		mean += all[i] / float64(len(all))
	}
	return fmt.Sprintf("%+.2f (%+.2f to %+.2f)", mean, slices.Min(all), slices.Max(all))
}
