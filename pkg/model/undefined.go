package model

import (
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/task"
)

// refuseUndefined replaces a prediction whose probabilities are NaN with an error. Otherwise it would silently predict
// the first class.
func refuseUndefined(a *task.Pending) {
	if a.Err != nil || !hasUndefinedClass(&a.Prediction) {
		return
	}
	a.Prediction = Prediction{Record: a.Record, Line: a.Line, File: a.File, ID: a.ID, Kept: a.Kept, Warnings: a.Warnings, Forecast: a.Forecast, User: a.User}
	a.Err = &RecordError{&dataset.Error{File: a.File, Line: a.Line, Record: a.Record, HasRecord: a.Line == 0,
		Msg: "the predicted class probabilities for this record are NaN; replace infinite or huge values in its inputs. If all records fail, check the model's weights"}}
}

func hasUndefinedClass(p *Prediction) bool {
	undefined := func(o OutputPrediction) bool {
		return slices.ContainsFunc(o.Classes, func(c Class) bool { return math.IsNaN(c.Probability) }) ||
			o.Labels != nil && slices.ContainsFunc(o.Values, math.IsNaN)
	}
	first, _ := p.Output("")
	return undefined(first) || slices.ContainsFunc(p.Outputs, undefined) || slices.ContainsFunc(p.Probabilities, math.IsNaN) ||
		slices.ContainsFunc(p.Words, func(w Span) bool { return math.IsNaN(w.Probability) })
}
