package nn

import (
	"errors"
	"math"
	"testing"
)

// A network that has diverged must fail its step with every loss, even if only one of its outputs is affected.
func TestDivergedOutputsFailTheStep(t *testing.T) {
	class, classes := Target{Kind: TargetClass, Classes: 3}, Target{Kind: TargetClass, Classes: 3, Shape: []int{2}}
	numbers, fractions := Target{Kind: TargetValue, Shape: []int{3}, High: 1}, Column{F32: []float32{0, 0.25, 0.75}}
	for name, c := range map[string]struct {
		loss   Node
		shape  []any
		target Target
		y      Column
	}{
		"cross_entropy":        {makeNode("cross_entropy"), []any{3}, class, Column{I32: []int32{1}}},
		"hinge":                {makeNode("hinge"), []any{3}, class, Column{I32: []int32{1}}},
		"multinomial":          {makeNode("multinomial"), []any{3}, classes, Column{I32: []int32{1, 2}}},
		"ctc":                  {makeNode("ctc"), []any{2, 3}, classes, Column{I32: []int32{1, 0}}},
		"ctc, too short":       {makeNode("ctc"), []any{2, 3}, classes, Column{I32: []int32{1, 1}}},
		"binary_cross_entropy": {makeNode("binary_cross_entropy"), []any{3}, numbers, fractions},
		"kl_divergence":        {makeNode("kl_divergence"), []any{3}, numbers, fractions},
		"mse":                  {makeNode("mse"), []any{3}, numbers, fractions},
		"mae":                  {makeNode("mae"), []any{3}, numbers, fractions},
		"huber":                {makeNode("huber"), []any{3}, numbers, fractions},
		"quantile":             {makeNode("quantile", "quantiles", []any{0.5}), []any{3}, numbers, fractions},
	} {
		outputs := 1
		for _, n := range c.shape {
			outputs *= n.(int)
		}
		// The input is 1, so the parameters are the outputs.
		spec := classSpec(1, layers(l("dense", "units", outputs, "bias", false), l("reshape", "shape", c.shape)))
		spec.Loss, spec.Metrics, spec.Exact = c.loss, nil, false
		plan := mustPlan(t, spec, inputOf(Value{Shape: []int{1}}, c.target))
		b := &Batch{Lanes: []int{0}, Rows: []int{0, 1}, Inputs: []Column{{F32: []float32{1}}}, Targets: []Column{c.y}}

		for i := range outputs {
			for _, v := range []float64{0.5, math.NaN()} {
				tr := newTrainer(t, plan, 1, 1)
				tr.params.Flat[i] = float32(v)
				if err := tr.Gradient(b, nil); err != nil {
					t.Fatal(name, err)
				}
				if err := tr.stats.CheckFinite(); errors.Is(err, ErrNotFinite) != math.IsNaN(v) {
					t.Errorf("%s: output %d is %v, and the error is %v", name, i, v, err)
				}
			}
		}
	}
}
