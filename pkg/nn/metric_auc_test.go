package nn

import (
	"errors"
	"strings"
	"testing"
)

// Ranks find the same area together as one alone, in evaluations and in training.
func TestROCAUCOfAnyRanks(t *testing.T) {
	in := inputOf(Value{Shape: []int{3}}, Target{Kind: TargetClass, Classes: 2})
	spec := classSpec(3, layers(l("dense", "units", 2)))
	spec.Metrics = []Node{makeNode("accuracy"), makeNode("roc_auc")}
	plan := mustPlan(t, spec, in)
	results := map[int][2]float64{}
	for _, ranks := range [][]*Trainer{{newTrainer(t, plan, 300, 3)}, {newTrainer(t, plan, 300, 2), newTrainer(t, plan, 300, 1)}} {
		parts := func(b *Batch) []*Batch {
			if len(ranks) == 1 {
				return []*Batch{b}
			}
			return []*Batch{pick(in, b, 0, 2), pick(in, b, 1)}
		}
		for _, r := range ranks {
			r.ResetEval()
		}
		for s := range 2 {
			for i, b := range parts(makeBatch(in, s, 90, 100, 3)) {
				if err := ranks[i].Evaluate(b); err != nil {
					t.Fatal(err)
				}
			}
		}
		sum := make([]int32, len(ranks[0].EvalStats()))
		for _, r := range ranks {
			addTo(sum, r.EvalStats())
		}
		for _, r := range ranks {
			copy(r.eval.out, sum)
		}
		found := make([]float64, len(ranks))
		if err := together(ranks, func(i int) error {
			_, metrics, err := ranks[i].EvalResult()
			found[i] = metrics[1]
			return err
		}); err != nil {
			t.Fatal(err)
		}
		o, _, err := step(ranks, parts(makeBatch(in, 5, 90, 100, 3)))
		if err != nil {
			t.Fatal(err)
		}
		results[len(ranks)] = [2]float64{found[0], o.Metrics[1]}
		if found[0] != found[len(found)-1] {
			t.Errorf("ranks differ: %v", found)
		}
	}
	if results[1] != results[2] || results[1][0] == 0 || results[1][1] == 0 {
		t.Errorf("evaluation and step of one rank and of two: %v", results)
	}
}

func TestROCAUCNeedsAllRanks(t *testing.T) {
	in := inputOf(Value{Shape: []int{3}}, Target{Kind: TargetClass, Classes: 2})
	spec := classSpec(2, layers(l("dense", "units", 2)))
	spec.Metrics = []Node{makeNode("roc_auc")}
	plan := mustPlan(t, spec, in)
	one, other := newTrainer(t, plan, 4, 1), newTrainer(t, plan, 4, 1)
	b := makeBatch(in, 0, 4, 4)
	if err := errors.Join(one.Evaluate(pick(in, b, 0)), other.Evaluate(pick(in, b, 1))); err != nil {
		t.Fatal(err)
	}
	addTo(one.EvalStats(), other.EvalStats())
	if _, _, err := one.EvalResult(); err == nil || !strings.Contains(err.Error(), "ShareWith") {
		t.Errorf("error %v", err)
	}
}
