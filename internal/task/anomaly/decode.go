package anomaly

import (
	"context"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/task"
	"github.com/lockstep-ml/lockstep/internal/task/anomaly/detector"
	"github.com/lockstep-ml/lockstep/internal/task/answer"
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
	x, drifted := b.Data.Inputs[0].F32[:b.Rows*width], driftedCells(d, b)
	var y []float32
	err := net.Run(b.Rows, func(e *nn.Executor) (err error) {
		if x, err = d.Impute(x, drifted, e.Predict); err == nil {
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

// driftedCells returns the cells of a batch that should not be scored, because they hold dates or years that have
// merely moved on since training. It also drops the warnings that these values are new.
func driftedCells(d *detector.Detector, b *task.Batch) (cells []detector.Cell) {
	if !d.Imputes() {
		return nil
	}
	for i := range b.Answers {
		a := &b.Answers[i]
		if a.Err != nil {
			continue
		}
		for _, name := range a.Drifted {
			cells = append(cells, detector.Cell{Row: a.Row, Column: name})
			if !d.IsDate(name) { // A warning about a date concerns its spelling or its time zone, so it stays.
				a.Warnings = slices.DeleteFunc(slices.Clone(a.Warnings), func(w dataset.Warning) bool { return w.Field == "data.columns."+name })
			}
		}
	}
	return cells
}
