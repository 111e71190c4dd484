package arrays

import (
	"context"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/internal/task"
	"github.com/lockstep-ml/lockstep/internal/task/answer"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// describe sets Output.Positions if the model has a single output with class scores for each position of the target.
func describe(o *answer.Output, of nn.ModelOutput) {
	t := of.Target
	if of.Name == "" && t.Kind == nn.TargetClass && len(t.Shape) > 0 && of.BaseLoss != "ctc" && len(of.Shape) > 1 && slices.Equal(of.Shape[:len(of.Shape)-1], t.Shape) {
		o.Positions, o.Size = t.Shape, t.Size()
	}
}

func decoder(m task.Model) (task.Decode, error) {
	positions := m.Outputs()[0].Positions
	if positions == nil {
		return nil, nil
	}
	n := shapes.Size(positions)
	return func(_ context.Context, net task.Network, b *task.Batch) error {
		return net.Run(b.Rows, func(e *nn.Executor) error {
			if _, err := e.Predict(b.Data, b.Rows); err != nil {
				return err
			}
			y := e.Output(0).F32
			width := len(y) / b.Rows
			for i := range b.Answers {
				if a := &b.Answers[i]; a.Err == nil {
					a.Values, a.Probabilities = classify(net, y[a.Row*width:][:width], n)
					a.TargetValues = targets(b.Data.Targets[0], a.Row, n)
				}
			}
			return nil
		})
	}, nil
}

// classify returns the most likely class at each of n positions, and its probability. y holds the class scores, with
// one row per position.
func classify(net task.Network, y []float32, n int) (classes, probabilities []float64) {
	classes, probabilities = make([]float64, 0, n), make([]float64, 0, n)
	for scores := range slices.Chunk(y, len(y)/n) {
		best, p := net.Probabilities(scores)
		classes, probabilities = append(classes, float64(best)), append(probabilities, p[best])
	}
	return classes, probabilities
}

// targets returns the true classes at the n positions of one record, with NaN at ignored positions. It returns nil if
// the records have no targets.
func targets(c nn.Column, row, n int) []float64 {
	if len(c.I32) == 0 {
		return nil
	}
	all := make([]float64, n)
	for i := range all {
		if all[i] = float64(c.I32[row*n+i]); c.Mask != nil && c.Mask[row*n+i] == 0 {
			all[i] = math.NaN()
		}
	}
	return all
}
