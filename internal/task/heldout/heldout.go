// Package heldout analyzes a job's held-out records after training has ended. It calibrates prediction intervals or
// class probabilities, chooses the thresholds of labels, and runs any further analysis that the job's task defines. We
// call such an analysis a [Study]. Its [Result] is stored in the model file.
//
// The result must not depend on the number of workers. Each worker therefore adds the predictions for its part of the
// records to an [Accumulator], which is a vector of int32 values called words. One all-reduce then sums the vectors of
// all workers. Each word is either a count, or belongs to a single record and is therefore written by only one worker.
// The sum is exact in both cases, so all workers derive the same Result from it.
//
// With data.refit, the workers keep the Result, and then train again on all records.
//
// # Cost
//
// A study needs one more forward pass over the held-out records. Calibrating intervals needs about 400 counts for each
// group of forecast steps, and thresholds need 2,000 for each label.
//
// Finding a [Temperature] may take two passes over 1,024 training records, a copy of the start weights, and 2e9 scalar
// multiply-adds. If only the head was trained, it needs one pass and no copy. These passes reuse the outputs of frozen
// layers that training has cached.
package heldout

import (
	"context"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Job holds the facts about a trained job that the analysis of its held-out records needs.
type Job struct {
	Spec *job.Spec
	Plan *nn.Plan
	// Train is the manifest of the training split, and Sampler draws its batches. Steps is the job's total number of
	// training steps.
	Train   *shard.Manifest
	Sampler *shard.Sampler
	Steps   int
	// HeldOut holds the manifests of the validation and test splits, in that order. A split that the job lacks is
	// omitted.
	HeldOut []*shard.Manifest
	// Calibrates is true if the job calibrates its prediction intervals. Refits is true if it ends by retraining on all
	// records.
	Calibrates, Refits bool
	// StartError is the estimated error rate (Temperature.ProbeError) of the classifier that the job continues, or 0.
	// SeenValidation is true if that classifier may have been trained on this job's validation records.
	StartError     float64
	SeenValidation bool
}

// Study is an analysis that runs after training. It obtains predictions through the Sum function, and stores its
// findings in the Result.
type Study func(*Result, Sum) error

// Sum feeds the records of a dataset split to an accumulator, and all-reduces the result. When it returns,
// Accumulator.Words must hold the total over all workers.
type Sum func(*Accumulator) error

// Conclude runs an analysis of the trained job, and returns its result. The analysis may be nil. The result is nil if
// there is nothing to store in the model file.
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

// Accumulator collects the predictions for the records of one split in a vector of integers, which can be summed
// exactly across workers.
type Accumulator struct {
	Split shard.Split
	// Steps is the number of batches to accumulate if the split is the training set. It does not apply to other splits.
	// The batches are the first ones of the first epoch, which form a random sample.
	Steps int
	// Words is the vector that is summed across workers.
	Words []int32
	// Begin is an optional hook that each worker calls before its first batch.
	Begin func(Models) error
	// Add accumulates the results for one lane (slice of a batch) in the Words vector.
	Add func(*nn.Batch, Predict) error
	// Finish is an optional hook that each worker calls after its last batch. It may add to Words.
	Finish func(context.Context, Models) error
}

// Models provides the trained and the initial weights to an analysis that runs the network itself.
type Models struct {
	Engine  *tensor.Engine
	Trained *nn.Parameters
	// Executor is the executor that runs the Predict function of Accumulator.Add.
	Executor *nn.Executor
	// Start returns the weights before training, or nil if they are not known.
	Start func() (*nn.Parameters, error)
}

// Predict has the signature of nn.Executor.Predict, which runs the trained network on a batch.
type Predict = func(b *nn.Batch, rows int) ([]float32, error)

// Output describes the output of a model that has only one, and the target that it predicts.
type Output struct {
	nn.ModelOutput
	// Index is the target's position in Batch.Targets.
	Index   int
	Decoder dataset.TargetDecoder
	// Size is the number of values in a record's target, and Columns is the number of target columns. Scaled is the
	// number of target columns that are normalized separately for each record, or 0.
	Size, Columns, Scaled int
}

// WeighsRows reports whether the job's decision thresholds count each row by its weight. Jobs that were resolved
// without mean_weights count all rows equally.
func (j *Job) WeighsRows() bool {
	return j.Spec.Has("data.weight") && j.Spec.Has("mean_weights")
}

// Output describes the job's single output. It returns nil if the job has several outputs, no target for its output, or
// no held-out records.
func (j *Job) Output() *Output {
	if len(j.HeldOut) == 0 {
		return nil
	}
	return j.output()
}

func (j *Job) output() *Output {
	outputs, targets := j.Plan.Outputs(), dataset.InputOf(j.Train).AllTargets()
	i := slices.IndexFunc(targets, func(t nn.Target) bool { return t.Name == outputs[0].Target.Name })
	if i < 0 || len(outputs) > 1 || j.Plan.OwnTarget() || j.Plan.Drawn() || j.Spec.Contrastive() {
		return nil
	}
	t := targets[i]
	o := &Output{outputs[0], i, dataset.NewTargetDecoder(j.Train, t.Name), t.Size(), max(len(j.Train.Fit.Target), 1), t.Scaled}
	o.Target = t
	return o
}

// Accumulator returns an accumulator that runs the network on a dataset split, and passes each record's output to the
// callback. Records whose target is masked are skipped.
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

// Word returns the bits of a float32 as an int32, so that it can be stored in Accumulator.Words.
func Word(x float32) int32 { return int32(math.Float32bits(x)) }

// Float returns the float32 whose bits are stored in an int32. It is the inverse of [Word].
func Float(w int32) float32 { return math.Float32frombits(uint32(w)) }
