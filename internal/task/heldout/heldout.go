// Package heldout computes what a job learns from its held-out records once training has ended: the
// calibration of its intervals or its probabilities, and whatever the Study of its task adds. The model file stores the Result.
//
// Each rank adds the predictions of its lanes to an Accumulator, a vector of integers, and one all-reduce sums
// those. A word is either a count, or belongs to one record and so to one rank. The sum is therefore exact,
// and all ranks derive the same Result from it, however many they are.
//
// # Cost
//
// One more forward pass over the held-out records. A calibration has 400 counts for each group of steps.
// A Temperature may take two passes over 1,024 training records, a copy of the start weights, and 2e9 scalar multiply-adds.
package heldout

import (
	"context"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Job is what a study knows of a job.
type Job struct {
	Spec *job.Spec
	Plan *nn.Plan
	// Train are the training records, of which Sampler makes the batches of Steps steps.
	Train   *shard.Manifest
	Sampler *shard.Sampler
	Steps   int
	// HeldOut has the validation and then the test records, as far as the job has them.
	HeldOut []*shard.Manifest
	// Calibrates and Refits say that the job calibrates its intervals, and that it ends with a refit.
	Calibrates, Refits bool
	// StartError is the Temperature.ProbeError of the classifier that the job continues, or 0.
	// SeenValidation says that this model may have been trained on the validation records.
	StartError     float64
	SeenValidation bool
}

// Study fills in its part of a result.
type Study func(*Result, Sum) error

// Sum must leave in an accumulator the sum of all its records.
type Sum func(*Accumulator) error

// Conclude runs a study, which may be nil. The result is nil if the job has nothing to record.
func (j *Job) Conclude(s Study, sum Sum) (*Result, error) {
	r := &Result{Refitted: j.Refits}
	switch {
	case s != nil:
		return r, s(r, sum)
	case j.Refits:
		return r, nil
	}
	return nil, nil
}

// Accumulator collects the predictions for the records of a split.
type Accumulator struct {
	Split shard.Split
	// Steps is, for the training split, the number of batches to add: the first of the first epoch, which are a random sample.
	Steps int
	// Words is the vector to sum over the ranks.
	Words []int32
	// Begin, unless it is nil, is called before the first batch of a rank.
	Begin func(Models) error
	// Add adds a batch of one lane.
	Add func(*nn.Batch, Predict) error
	// Finish, unless it is nil, is called after the last batch of a rank, and may add more.
	Finish func(context.Context, Models) error
}

// Models has the weights for a study that runs the network itself.
type Models struct {
	Engine  *tensor.Engine
	Trained *nn.Parameters
	// Start returns the weights before training, or nil if they are not known.
	Start func() (*nn.Parameters, error)
}

// Predict is that of nn.Executor.
type Predict = func(b *nn.Batch, rows int) ([]float32, error)

// Output is the only output of a job, with its target.
type Output struct {
	nn.ModelOutput
	// Index is that of the target in Batch.Targets.
	Index   int
	Decoder dataset.TargetDecoder
	// A record's target has Size numbers, of that many Columns. Scaled is as in shard.Target.
	Size, Columns, Scaled int
}

// Output returns the output of a job that has only one, a target for it, and held-out records; otherwise nil.
func (j *Job) Output() *Output {
	outputs, targets := j.Plan.Outputs(), dataset.InputOf(j.Train).AllTargets()
	i := slices.IndexFunc(targets, func(t nn.Target) bool { return t.Name == outputs[0].Target.Name })
	if i < 0 || len(outputs) > 1 || len(j.HeldOut) == 0 || j.Plan.OwnTarget() || j.Plan.Drawn() || j.Spec.Contrastive() {
		return nil
	}
	t := targets[i]
	o := &Output{outputs[0], i, dataset.NewTargetDecoder(j.Train, t.Name), t.Size(), max(len(j.Train.Fit.Target), 1), t.Scaled}
	o.Target = t
	return o
}

// Accumulator returns one that calls add with the output for each record of a split, unless its target is masked.
func (o *Output) Accumulator(m *shard.Manifest, words []int32, add func(b *nn.Batch, row int, out []float32)) *Accumulator {
	return &Accumulator{Split: m.Split, Words: words, Add: func(b *nn.Batch, predict Predict) error {
		y, err := predict(b, b.Len())
		mask, width := b.Target(o.Index).Mask, len(y)/max(b.Len(), 1)
		for row := 0; err == nil && row < len(b.Records); row++ {
			if mask == nil || mask[row] != 0 {
				add(b, row, y[row*width:][:width])
			}
		}
		return err
	}}
}

// Word returns the word that holds a number.
func Word(x float32) int32 { return int32(math.Float32bits(x)) }

// Float returns the number that a word holds.
func Float(w int32) float32 { return math.Float32frombits(uint32(w)) }
