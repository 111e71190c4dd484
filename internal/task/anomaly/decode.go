package anomaly

import (
	"context"

	"github.com/lockstep-ml/lockstep/internal/task"
	"github.com/lockstep-ml/lockstep/internal/task/anomaly/detector"
	"github.com/lockstep-ml/lockstep/internal/task/answer"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

func decoder(m task.Model) (task.Decode, error) {
	d := detector.New(m.Job(), m.Plan(), m.Data())
	if d == nil { // the model has no description of its data
		return nil, nil
	}
	if scales := m.HeldOut().Anomalies; scales != nil {
		if err := d.SetScales(*scales); err != nil {
			return nil, err
		}
	}
	return func(_ context.Context, net task.Network, b *task.Batch) error { return score(d, net, b) }, nil
}

// score gives each row its score.
func score(d *detector.Detector, net task.Network, b *task.Batch) error {
	width := d.Width()
	x := b.Data.Inputs[0].F32[:b.Rows*width]
	var y []float32
	err := net.Run(b.Rows, func(e *nn.Executor) (err error) {
		y, err = d.Reconstruct(x, e.Predict)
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
