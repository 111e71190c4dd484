package op_test

import (
	"math"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/nn/op"
)

func gaussian(x, y op.Value) op.Value {
	mean, logScale := op.Slice(x, 0, 0, 1), op.Slice(x, 0, 1, 2)
	return op.Add(op.Mul(op.Pow(op.Div(op.Sub(y, mean), op.Exp(logScale)), 2), 0.5), logScale)
}

// mixture has two components of deviation 1: their means, then the logits of their weights.
func mixture(x, y op.Value) op.Value {
	logits := op.Slice(x, 0, 2, 4)
	return op.Sub(op.LogSumExp(logits, 0), op.LogSumExp(op.Sub(logits, op.Mul(op.Pow(op.Sub(op.Slice(x, 0, 0, 2), y), 2), 0.5)), 0))
}

// quartiles is the pinball loss of the levels 0.25 and 0.75.
func quartiles(x, y op.Value) op.Value {
	term := func(i int, q float64) op.Value {
		d := op.Sub(y, op.Slice(x, 0, i, i+1))
		return op.Maximum(op.Mul(d, q), op.Mul(d, q-1))
	}
	return op.Add(term(0, 0.25), term(1, 0.75))
}

func wideSpec(t *testing.T, f func(x, y op.Value) op.Value, units int, predicts ...string) nn.Spec {
	model, err := op.Model(op.Dense(op.Input("input"), units))
	loss, lossErr := op.Loss("wide", op.Numbers, f)
	if err != nil || lossErr != nil {
		t.Fatal(err, lossErr)
	}
	if predicts != nil {
		loss.Fields["predicts"] = predicts
	}
	return nn.Spec{Model: model, Loss: loss, Optimizer: nn.Node{Kind: "adam", Fields: map[string]any{"lr": 0.05}},
		Schedule: nn.Node{Kind: "cosine"}, Lanes: 1, Epochs: 1, StepsPerEpoch: 600, Exact: true}
}

// With a constant input, the biases reach the known optimum of each loss.
func TestLossesOfSeveralOutputsReachTheirOptimum(t *testing.T) {
	nan := float32(math.NaN())
	for name, c := range map[string]struct {
		spec       nn.Spec
		size       int
		y, want    []float32
		mae        float64
		incomplete bool
	}{
		"gaussian":    {wideSpec(t, gaussian, 0, "estimate", "log_scale"), 1, []float32{-1, 3, -1, 3}, []float32{1, math.Ln2}, 2, false},
		"two numbers": {wideSpec(t, gaussian, 0, "estimate", "log_scale"), 2, []float32{-1, 0, 3, -2, -1, nan, 3, nan}, []float32{1, -1, math.Ln2, 0}, 10.0 / 6, true},
		"quartiles":   {wideSpec(t, quartiles, 2, "value", "estimate"), 1, []float32{-2, -1, 0, 1, 2}, []float32{-1, 1}, 7.0 / 5, false},
		"mixture":     {wideSpec(t, mixture, 4), 1, []float32{-3, 3, -3, 3}, []float32{3, 3}, 0, false},
	} {
		if c.mae > 0 {
			c.spec.Metrics = []nn.Node{{Kind: "mae"}}
		}
		p, err := nn.NewPlan(c.spec, input(nn.Target{Kind: nn.TargetValue, Shape: []int{c.size}, Incomplete: c.incomplete}, 1))
		if err != nil {
			t.Fatal(name, err)
		}
		rows := len(c.y) / c.size
		tr, b := trainer(t, p), &nn.Batch{Lanes: []int{0}, Rows: []int{0, rows}, Inputs: []nn.Column{{F32: make([]float32, rows)}}, Targets: []nn.Column{{F32: c.y}}}
		var last nn.Outcome
		for b.Step < c.spec.StepsPerEpoch {
			if err = tr.Gradient(b, nil); err == nil {
				last, err = tr.Commit()
			}
			if err != nil {
				t.Fatal(name, err)
			} else if !last.Repeat {
				b.Step++
			}
		}
		got := tr.ParamTensors()[1].F32
		if name == "mixture" { // the components may come in any order
			got = []float32{-min(got[0], got[1]), max(got[0], got[1])}
		}
		for i, want := range c.want {
			if math.Abs(float64(got[i]-want)) > 0.02 || c.mae > 0 && math.Abs(last.Metrics[0]-c.mae) > 0.02 {
				t.Errorf("%s: outputs %v with metrics %v, want %v and %v", name, got, last.Metrics, c.want, c.mae)
			}
		}
	}
}

func TestMistakesWithSeveralOutputs(t *testing.T) {
	measured, in := wideSpec(t, gaussian, 4), input(nn.Target{Kind: nn.TargetValue, Shape: []int{2}, Scale: 3}, 1)
	measured.Metrics = []nn.Node{{Kind: "rmse"}}
	for want, spec := range map[string]nn.Spec{
		"the same number of outputs for each of the 2 numbers": wideSpec(t, gaussian, 5),
		"predicts lists 2 outputs for each number":             wideSpec(t, gaussian, 6, "estimate", "scale"),
		"log_scale":                wideSpec(t, gaussian, 4, "estimate", "logscale"),
		"rmse needs to know which": measured,
	} {
		if _, err := nn.NewPlan(spec, in); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error %v, want %q", err, want)
		}
	}
	for warnings, spec := range []nn.Spec{wideSpec(t, gaussian, 4, "raw", "raw"), wideSpec(t, gaussian, 4)} {
		if p, err := nn.NewPlan(spec, in); err != nil || len(p.Warnings()) != warnings {
			t.Errorf("want %d warnings of the normalized target: %v", warnings, err)
		}
	}
}
