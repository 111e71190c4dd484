package nn

import (
	"math"
	"slices"
	"testing"
)

// The running statistics of a moving average describe the activations of the averaged weights, on
// any number of ranks, and training is the same as without the average.
func TestMovingAverageHasItsOwnStatistics(t *testing.T) {
	in := classInput(3, 4)
	spec := classSpec(3, layers(l("dense", "units", 5), l("batch_norm", "momentum", 1), l("tanh"), l("dense", "units", 3)))
	spec.Optimizer = makeNode("sgd", "lr", 1)
	plain := newTrainer(t, mustPlan(t, spec, in), 16, 3)
	spec.Optimizer = makeNode("sgd", "lr", 1, "ema", 0.9)
	plan := mustPlan(t, spec, in)
	tr, ranks := newTrainer(t, plan, 16, 3), []*Trainer{newTrainer(t, plan, 16, 2), newTrainer(t, plan, 16, 1)}
	for s := range 10 {
		b := makeBatch(in, s, 7, 0, 6)
		want, w, bias := make([]float64, 5), tr.opt.EMA.Values[0], tr.opt.EMA.Values[1]
		for c := range want {
			want[c] = float64(bias[c])
			for i, x := range b.Inputs[0].F32 {
				want[c] += float64(x*w[4*c+i%4]) / float64(b.Len())
			}
		}
		for _, x := range []*Trainer{plain, tr} {
			if _, _, err := step([]*Trainer{x}, []*Batch{b}); err != nil {
				t.Fatal(err)
			}
		}
		if _, _, err := step(ranks, []*Batch{pick(in, b, 0, 2), pick(in, b, 1)}); err != nil {
			t.Fatal(err)
		}
		for c, got := range tr.model().Buffers[0] {
			if math.Abs(float64(got)-want[c]) > 1e-5 {
				t.Fatalf("step %d: the running mean of channel %d is %v, want %v", s, c, got, want[c])
			}
		}
	}
	sameState(t, tr, ranks[0])
	sameState(t, tr, ranks[1])
	for i, want := range plain.params.Tensors() {
		if got := tr.params.Tensors()[i]; !slices.Equal(got.F32, want.F32) {
			t.Errorf("the moving average has changed the training of %s", got.Name)
		}
	}
}
