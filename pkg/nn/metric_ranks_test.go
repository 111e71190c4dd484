package nn

import (
	"fmt"
	"slices"
	"testing"
)

// Three ranks evaluate to the values of scikit-learn and SciPy, and to the same bits as one rank.
func TestEvaluationOnOneRankAndOnThree(t *testing.T) {
	for name, c := range metricCases(t) {
		spec, in := c.job(30)
		spec.Lanes = 3
		plan := mustPlan(t, spec, in)

		var results []string
		for _, lanes := range [][][]int{{{0, 1, 2}}, {{0}, {1}, {2}}} {
			var ranks []*Trainer
			for _, own := range lanes {
				rank := newTrainer(t, plan, 30, 3)
				if err := rank.SetParams(c.identity(t, plan).ParamTensors()); err != nil {
					t.Fatal(err)
				}
				for _, b := range c.batches(30) {
					b.Lanes, b.Rows = []int{0, 1, 2}, []int{0, 7, 20, 30}
					if err := rank.Evaluate(pick(in, b, own...)); err != nil {
						t.Fatal(err)
					}
				}
				ranks = append(ranks, rank)
			}

			sum := make([]int32, len(ranks[0].EvalStats()))
			for _, r := range ranks {
				addTo(sum, r.EvalStats())
			}
			found := make([][]float64, len(ranks))
			err := together(ranks, func(i int) error {
				copy(ranks[i].eval.out, sum)
				_, metrics, err := ranks[i].EvalResult()
				found[i] = metrics
				return err
			})
			if err != nil {
				t.Fatal(err)
			}

			for _, metrics := range found {
				for i, metric := range plan.MetricNames() {
					c.check(t, fmt.Sprintf("%s, %d ranks", name, len(ranks)), metric, metrics[i])
				}
				results = append(results, fmt.Sprint(metrics))
			}
		}
		if len(slices.Compact(results)) != 1 {
			t.Errorf("%s: the ranks differ: %q", name, results)
		}
	}
}
