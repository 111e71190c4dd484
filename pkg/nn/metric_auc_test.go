package nn

import (
	"cmp"
	"errors"
	"math"
	"slices"
	"strings"
	"testing"

	"gonum.org/v1/gonum/integrate"
	"gonum.org/v1/gonum/stat"
)

// rankedAll ranks rows as an evaluation of one lane does.
func rankedAll(m *metricPass) float64 {
	r := ranking{lanes: make([][]uint64, 1)}
	r.add(0, math.MaxInt, m, 0, len(m.weight))
	r.all = r.lanes[0]
	return r.area()
}

// The area under the curve is that of another library, however close the scores are.
func TestROCAUCIsThatOfGonum(t *testing.T) {
	type record struct {
		score  float64
		class  bool
		weight float64
	}
	for _, width := range []float64{1e-4, 1, 1e4} {
		records := make([]record, 500)
		m := &metricPass{cols: 1}
		for i := range records {
			r := record{score: 1 + width*float64(i*37%101)/1024, class: i*i%7 < 3, weight: float64(1 + i%3)}
			if r.class {
				r.score += width * 0.012
			}
			r.score = float64(float32(r.score))
			records[i] = r
			m.x, m.weight = append(m.x, float32(r.score)), append(m.weight, float32(r.weight))
			m.classes = append(m.classes, map[bool]int32{true: 1}[r.class])
		}
		slices.SortFunc(records, func(a, b record) int { return cmp.Compare(a.score, b.score) })
		var scores, weights []float64
		var classes []bool
		for _, r := range records {
			scores, classes, weights = append(scores, r.score), append(classes, r.class), append(weights, r.weight)
		}
		tpr, fpr, _ := stat.ROC(nil, scores, classes, weights)
		if got, want := rankedAll(m), integrate.Trapezoidal(fpr, tpr); math.Abs(got-want) > 1e-12 || want < 0.55 {
			t.Errorf("width %v: roc_auc is %v, want %v", width, got, want)
		}
	}
}

// Scores of any sign order as numbers; records without a weight do not count.
func TestROCAUCOfAnyNumbers(t *testing.T) {
	inf, nan := float32(math.Inf(1)), float32(math.NaN())
	zero := float32(math.Copysign(0, -1))
	m := &metricPass{cols: 2, x: []float32{0, -inf, 0, -2, 5, 4, 0, zero, 0, 0, 0, 1e-30, 0, inf, 0, nan, 0, 99},
		classes: []int32{0, 1, 0, 1, 0, 1, 0, 0, 1}, weight: []float32{1, 1, 1, 1, 1, 1, 1, 1, 0}}
	// Of class 1: -2, 0 and 1e-30; of class 0: no number, -Inf, -1, 0 and Inf.
	if got, want := rankedAll(m), (2+3.5+4)/15.0; math.Abs(got-want) > 1e-12 {
		t.Errorf("roc_auc %v, want %v", got, want)
	}
}

// Ranks find the same area together as one alone, in evaluations and in training.
func TestROCAUCOfAnyRanks(t *testing.T) {
	in := Input{Shape: []int{3}, Target: Target{Kind: TargetClass, Classes: 2}}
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
	in := Input{Shape: []int{3}, Target: Target{Kind: TargetClass, Classes: 2}}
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
