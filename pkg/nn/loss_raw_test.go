package nn

import (
	"errors"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/engine/objective"
)

// rawSpec returns a job with an output (2, 3) and a loss like raw, which has further fields.
func rawSpec(loss [][]any, fields ...string) Spec {
	s := classSpec(2, layers(l("dense", "units", 6), l("reshape", "shape", []any{2, 3})))
	s.Loss, s.Metrics = composed("raw", loss...), nil
	for i := 0; i < len(fields); i += 2 {
		s.Loss.Fields[fields[i]] = fields[i+1]
	}
	return s
}

// positiveErrors adds the squared errors of both rows of the output where the target (3) is positive. The layer
// count counts those targets. Without any, the loss is NaN.
func positiveErrors() [][]any {
	return [][]any{l("greater", "from", from("target"), "value", 0, "name", "counts"), l("reduce", "name", "count"), l("divide", "from", from("count", "count"), "name", "one"),
		l("subtract", "from", from("output", "target")), l("pow", "exponent", 2, "name", "squares"), l("multiply", "from", from("squares", "counts")),
		l("flatten"), l("reduce", "name", "sum"), l("multiply", "from", from("sum", "one"))}
}

func allErrors() [][]any {
	return [][]any{l("subtract", "from", from("output", "target")), l("pow", "exponent", 2), l("flatten"), l("reduce", "name", "sum")}
}

func rawNetworks() map[string]checkedNetwork {
	return map[string]checkedNetwork{
		"raw":              {rawSpec(allErrors()), inputOf(Value{Shape: []int{4}}, Target{Kind: TargetValue})},
		"raw sum":          {rawSpec(allErrors(), "reduction", "sum"), tripleInput(4)},
		"raw with divisor": {rawSpec(positiveErrors(), "divisor", "count"), tripleInput(4)},
	}
}

// Evaluation divides by the weighted divisors of all its batches, which here span several chunks.
func TestRawLossIsEvaluatedOverAllRecords(t *testing.T) {
	n := rawNetworks()["raw with divisor"]
	tr := newTrainer(t, mustPlan(t, n.spec, n.in), objective.LossChunk+9, 2)
	sum, count := 0.0, 0.0
	for s, rows := range []int{objective.LossChunk + 4, 2} {
		b := makeBatch(n.in, s, rows, 5)
		for r := range b.Len() {
			b.Weights = append(b.Weights, float32(r%3))
		}
		for i, y := range b.Targets[0].F32 {
			if y > 0 {
				count += float64(b.Weights[i/3])
			}
		}
		sum += newTwin(tr, b).loss(0)
		if err := tr.Evaluate(b); err != nil {
			t.Fatal(err)
		}
	}
	tr.EvalStats()
	if loss, _, err := tr.EvalResult(); err != nil || !(math.Abs(loss-sum/count) < 1e-5) {
		t.Errorf("loss %v, %v; want %v", loss, err, sum/count)
	}
}

func TestNegativeDivisorFailsTheStep(t *testing.T) {
	in := inputOf(Value{Shape: []int{4}}, Target{Kind: TargetValue})
	tr := newTrainer(t, mustPlan(t, rawSpec(allErrors(), "divisor", "target"), in), 16, 2)
	if _, _, err := step([]*Trainer{tr}, []*Batch{makeBatch(in, 0, 8, 8)}); !errors.Is(err, ErrNotFinite) {
		t.Errorf("got %v", err)
	}
}

func TestMistakesInRawLosses(t *testing.T) {
	changed := func(s Spec, change func(*Spec)) Spec { change(&s); return s }
	for want, spec := range map[string]Spec{
		"shape (2, 3), but a custom loss":                                rawSpec(allErrors()[:2]),
		`no layer named "cuont"`:                                         rawSpec(positiveErrors(), "divisor", "cuont"),
		"counts outputs the shape (3), but a divisor must be one number": rawSpec(positiveErrors(), "divisor", "counts"),
		"divisor sum depends on":                                         rawSpec(positiveErrors(), "divisor", "sum"),
		"reduction: sum cannot be combined with divisor":                 rawSpec(positiveErrors(), "divisor", "count", "reduction", "sum"),
		"only to a custom loss with `like: raw`":                         rawSpec(allErrors(), "like", "mse", "reduction", "sum"),
		"predicts applies only to a custom loss with like: mse":          changed(rawSpec(allErrors()), func(s *Spec) { s.Loss.Fields["predicts"] = []any{"raw", "raw"} }),
		"their shapes are (2, 3) and (3); remove the metric":             changed(rawSpec(allErrors()), func(s *Spec) { s.Metrics = []Node{makeNode("mae")} }),
		"the only loss of a supervised job": changed(rawSpec(positiveErrors(), "divisor", "count"), func(s *Spec) {
			s.Model[1].Name, s.Outputs, s.Loss = "y", []Output{{From: "y", Loss: s.Loss}}, Node{}
		}),
	} {
		if _, err := NewPlan(spec, tripleInput(4)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	if _, err := NewPlan(rawSpec(allErrors()), classInput(3, 4)); err == nil || !strings.Contains(err.Error(), "needs numbers as target") {
		t.Errorf("classes: %v", err)
	}
}

// Records count although their divisors are 0, as those without objects do in the loss of a detector.
func TestDivisorOfZeroKeepsTheLoss(t *testing.T) {
	in, b := tripleInput(4), makeBatch(tripleInput(4), 0, 5, 3)
	inspect := func(fields ...string) Inspection {
		loss := allErrors()
		if fields[0] == "divisor" {
			loss = append([][]any{l("values", "of", []any{0}, "name", "none")}, loss...)
		}
		got, err := newTrainer(t, mustPlan(t, rawSpec(loss, fields...), in), 8, 2).Inspect(b)
		if err != nil {
			t.Fatal(err)
		}
		return got
	}
	if got, want := inspect("divisor", "none"), inspect("reduction", "sum"); got.Loss != want.Loss || !slices.Equal(got.Gradients[0].F32, want.Gradients[0].F32) {
		t.Errorf("got %+v, want the loss and the gradient of the sum, %+v", got, want)
	}
}
