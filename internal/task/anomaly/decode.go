package anomaly

import (
	"context"
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/domain/drift"
	"github.com/lockstep-ml/lockstep/internal/task"
	"github.com/lockstep-ml/lockstep/internal/task/anomaly/detector"
	"github.com/lockstep-ml/lockstep/internal/task/answer"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

func decoder(m task.Model) (task.Decode, error) {
	d := detector.New(m.Job(), m.Plan(), m.Data())
	if d == nil { // The model file does not describe its columns, so its rows cannot be scored.
		return nil, nil
	}
	if scales := m.HeldOut().Anomalies; scales != nil {
		if err := d.SetScales(*scales); err != nil {
			return nil, err
		}
	}
	return func(_ context.Context, net task.Network, b *task.Batch) error { return score(d, net, b) }, nil
}

// score computes the anomaly score of each row in a batch.
func score(d *detector.Detector, net task.Network, b *task.Batch) error {
	width := d.Width()
	x, changed := b.Data.Inputs[0].F32[:b.Rows*width], changedColumns(d, b)
	var y []float32
	err := net.Run(b.Rows, func(e *nn.Executor) (err error) {
		if x, err = d.Impute(x, changed, e.Predict); err == nil {
			y, err = d.Reconstruct(x, e.Predict)
		}
		return err
	})
	if err != nil {
		return err
	}
	for i := range b.Answers {
		if a := &b.Answers[i]; a.Err == nil {
			r := d.Score(x[a.Row*width:], y[a.Row*width:])
			a.Anomaly = &answer.Anomaly{Score: r.Score, Residual: r.Residual, Distance: r.Distance}
			for _, c := range r.Causes {
				a.Anomaly.Columns = append(a.Anomaly.Columns, answer.UnusualColumn(c))
			}
		}
	}
	return nil
}

// changedColumns returns the cells of a batch that should not be scored, because their column differs from the training
// data in most input records. It also replaces the warnings about the individual new values with one warning for each
// such column.
func changedColumns(d *detector.Detector, b *task.Batch) (cells []detector.Cell) {
	isUsual := func(c drift.Change) bool {
		return c.IsMissing() && d.IsOftenMissing(c.Column) || c.Later && !d.Imputes()
	}
	for i := range b.Answers {
		a := &b.Answers[i]
		if a.Err != nil {
			continue
		}
		for _, c := range a.Shared {
			// Drop the record's own warning about an unseen value, because one warning for the whole column replaces
			// it. A warning about a missing value stays, because it explains why the value could not be read.
			if c.Example != "" {
				a.Warnings = slices.DeleteFunc(slices.Clone(a.Warnings), func(w dataset.Warning) bool { return w.Field == columnField+c.Column })
			}
			if d.Imputes() && !isUsual(c) {
				cells = append(cells, detector.Cell{Row: a.Row, Column: c.Column})
			}
		}
		for _, c := range slices.Backward(a.Reported) {
			if !isUsual(c) {
				a.Warnings = append([]dataset.Warning{{Field: columnField + c.Column, Message: describeChange(c, d.Imputes())}}, a.Warnings...)
			}
		}
	}
	return cells
}

const columnField = "data.columns."

func describeChange(c drift.Change, imputed bool) string {
	if c.Later {
		return fmt.Sprintf("column %q is later than the training data in %d of %d rows, so their time is not scored; their weekday and month still are", c.Column, c.Rows, c.Of)
	}
	what, effect := fmt.Sprintf("is unlike the training data, such as %q,", c.Example), "which makes each of them unusual"
	if c.IsMissing() {
		what = "is missing"
	}
	if imputed {
		effect = "so this change is not scored"
	}
	return fmt.Sprintf("column %q %s in %d of %d rows, %s; train again on such rows, or with %s",
		c.Column, what, c.Rows, c.Of, effect, remedy.Column(c.Column, "ignore"))
}
