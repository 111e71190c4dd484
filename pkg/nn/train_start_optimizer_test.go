package nn

import (
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// A training that starts from the weights and the optimizer of another continues it exactly, even if it moves to
// a trainer that has forgotten its start.
func TestStartFromAnOptimizer(t *testing.T) {
	in := classInput(3, 4)
	advance := func(tr *Trainer, from, to int) {
		for i := from; i < to; i++ {
			if _, _, err := step([]*Trainer{tr}, []*Batch{makeBatch(in, i, 4)}); err != nil {
				t.Fatal(err)
			}
		}
	}

	for _, optimizer := range []Node{makeNode("adam"), makeNode("sgd", "momentum", 0.9), makeNode("adagrad", "lr_decay", 0.5)} {
		spec := classSpec(1, layers(l("dense", "units", 5), l("tanh"), l("dense", "units", 3)))
		spec.Optimizer = optimizer
		spec.Exact = false // the exponents of exact sums are not carried over
		plan := mustPlan(t, spec, in)
		whole := newTrainer(t, plan, 4, 1)
		advance(whole, 0, 3)

		start := slices.DeleteFunc(whole.State(), func(x Tensor) bool { return x.F32 == nil })
		for _, x := range plan.Tensors() {
			start = append(start, Tensor{Name: "optimizer.steps." + x.Name, Shape: []int{1}, F32: []float32{3}})
		}
		continued, err := plan.StartFrom(start)
		if err != nil {
			t.Fatal(err)
		}
		second := newTrainer(t, continued, 4, 1)
		second.ForgetStart()
		advance(second, 3, 4)

		third := newTrainer(t, continued, 4, 1)
		if err := third.SetState(second.Checkpoint()); err != nil {
			t.Fatal(err)
		}
		advance(third, 4, 6)

		advance(whole, 3, 6)
		if diff := cmp.Diff(whole.ParamTensors(), third.ParamTensors()); diff != "" {
			t.Errorf("%s (-whole +continued):\n%s", optimizer.Kind, diff)
		}
	}
}

func TestStartFromRefusesBadStepCounts(t *testing.T) {
	plan := mustPlan(t, classSpec(1, layers(l("dense", "units", 3))), classInput(3, 4))
	for _, count := range []float32{-1, 0.5, 1e20, float32(math.NaN())} {
		_, err := plan.StartFrom([]Tensor{{Name: "optimizer.steps.0.weight", Shape: []int{1}, F32: []float32{count}}})
		if err == nil || !strings.Contains(err.Error(), "whole number") {
			t.Errorf("%v steps: error %v", count, err)
		}
	}
}
