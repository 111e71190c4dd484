package nn

import (
	"github.com/lockstep-ml/lockstep/internal/engine/graph"
	"github.com/lockstep-ml/lockstep/internal/engine/training"
)

// calibration keeps separate running statistics, such as those of batch_norm, for the moving average of the parameters.
// The averaged weights produce different activations than the trained weights, so they cannot use the same statistics.
//
// Every step first runs the averaged model on its batch, with the layers in training mode and without a backward pass.
// The layers store a second set of batch statistics in the step's stats.
type calibration struct {
	exec   *Executor
	sums   graph.Accumulator // receives the losses of the averaged model, which are not used
	layers *training.Committer
}

func newCalibration(t *Trainer) *calibration {
	return &calibration{exec: t.exec, sums: graph.NewAccumulator(t.plan.g), layers: training.NewCommitter(t.stats, t.opt.EMA, 1)}
}

// measure runs the model with the moving average of the weights on a batch, to collect the batch statistics of layers
// such as batch_norm.
func (c *calibration) measure(b *Batch) error {
	c.sums.Clear()
	c.exec.run.Step.Calibrating = true
	err := c.exec.run.Run(b, &c.sums, false)
	c.exec.run.Step.Calibrating = false
	return err
}

// commit updates the running statistics of the averaged model after update number t.
//
// Averaged weights change slowly, so their statistics can be smoothed over more batches, which reduces noise. The
// smoothing window is at most a twentieth of the window of the weight average, and at most a quarter of the updates so
// far.
func (c *calibration) commit(t int) {
	c.layers.Run(t, max(20*(1-c.exec.run.Plan.Nets[0].Training.EMA), 4/float64(t)))
}
