package objective

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/engine/metric"
	"github.com/lockstep-ml/lockstep/internal/engine/record"
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
)

// Wide is a custom loss that reads several outputs for each regression target, such as a mean and a standard deviation.
// For B records with T targets each, and K outputs per target, the shapes are:
//
//	x, dx  (B, K, T)      y  (B, T)
//
// If T is 1, the output of a record has the shape (K).
type Wide struct {
	composedLoss
	// Predicts gives the meaning of each of the K outputs, such as "estimate" or "log_scale". It comes from the loss's
	// "predicts" field.
	Predicts []string
}

const (
	predictsField = "predicts"
	estimate      = "estimate"
	raw           = "raw"
)

func predictsSchema() schema.Field {
	return schema.Field{Name: predictsField, Type: schema.TypeTexts, Values: []string{estimate, "value", "scale", "log_scale", "log_variance", raw},
		Summary: "for a loss with `like: mse` that has several outputs per target value, says what each output means. lockstep uses this to convert " +
			"predictions to the units of your data. Metrics use the output that is marked `estimate`"}
}

// declaredOutputs returns the "predicts" field of a custom loss, or nil for any other loss.
func declaredOutputs(loss schema.Node) []string {
	if loss.Kind != CustomLoss {
		return nil
	}
	only := schema.Node{Kind: CustomLoss, Fields: map[string]any{predictsField: loss.Fields[predictsField]}}
	// Ignore errors here: they are reported when the loss is set up.
	return schema.CheckArgs(schema.Entry{Fields: []schema.Field{predictsSchema()}}, only, new(schema.Errors)).Texts(predictsField)
}

// isWide reports whether a custom loss must be set up as a [Wide]. That is the case if it reads several outputs per
// regression target, or if it declares what its outputs predict.
func (s *LossSite) isWide() bool {
	return len(s.Texts(predictsField)) > 0 || s.Text("like") == "mse" && s.Target.Kind == record.TargetValue && shapes.Size(s.Out) > s.Target.Size()
}

func fitWide(s *LossSite) Loss {
	predicts, size, outputs := s.Texts(predictsField), s.Target.Size(), shapes.Size(s.Out)
	switch {
	case s.Text("like") != "mse" || s.Target.Kind != record.TargetValue:
		s.Fail("the field predicts applies only to a custom loss with like: mse and a numeric target; remove it")
		return nil
	case len(predicts) > 0 && outputs != len(predicts)*size:
		s.FailModel("the network's output has shape %s, but predicts lists %d outputs for each number of the target, %d in all", shapes.String(s.Out), len(predicts), len(predicts)*size)
		return nil
	case outputs%size != 0:
		s.FailModel("the network's output has shape %s, but %s needs the same number of outputs for each of the %d numbers of the target", shapes.String(s.Out), s.Text("name"), size)
		return nil
	case len(predicts) == 0:
		predicts = slices.Repeat([]string{raw}, outputs/size)
	}
	x := []int{len(predicts), size}
	if size == 1 {
		x = x[:1]
	}
	if l, ok := s.composeLayers(x, []int{size}); ok {
		return Wide{l, predicts}
	}
	return nil
}

// Estimates implements [Estimator]. It selects the output that the loss's "predicts" field declares as "estimate". If
// there is no such output, it selects the first one. That choice is harmless, because none of the job's metrics then
// reads the result.
func (l Wide) Estimates(b *metric.Batch, scratch []float32) {
	rows, at := len(b.Logits)/l.x, max(slices.Index(l.Predicts, estimate), 0)*l.Y
	for r := range rows {
		copy(scratch[r*l.Y:][:l.Y], b.Logits[r*l.x+at:])
	}
	b.Output, b.Cols = scratch[:rows*l.Y], l.Y
}

// needEstimate checks that the loss provides exactly one output per regression target, which a regression metric can
// compare with that target.
func (s *LossSite) needEstimate(name string, loss Loss) {
	s.needNumbers(name)
	if l, ok := loss.(Raw); ok && l.x != l.y {
		s.Fail("the metric %s needs an output and a target of the same size, but their shapes are %s and %s; remove the metric",
			name, shapes.String(s.Out), shapes.String(s.Target.Shape))
	}
	if l, ok := loss.(Wide); ok {
		if i := slices.Index(l.Predicts, estimate); i < 0 || slices.Contains(l.Predicts[i+1:], estimate) {
			s.Fail("the metric %s needs to know which of the model's %d outputs is the prediction. Mark exactly one as the estimate in the "+
				"loss, as in predicts: [estimate, log_scale], or remove the metric", name, len(l.Predicts))
		}
	}
}

// Unconverted reports whether predictions will stay in normalized units although the job did not ask for that. This
// happens if the target is normalized and a [Wide] loss has no "predicts" field to explain how to convert its outputs.
func Unconverted(loss Loss, n schema.Node, t record.Target) bool {
	_, wide := loss.(Wide)
	return wide && len(declaredOutputs(n)) == 0 && (targetUnit(t) != 1 || t.Scaled > 0)
}
