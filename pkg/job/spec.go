package job

import (
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// Spec is the content of a valid job file. docs/reference/job/fields.md explains the fields.
type Spec struct {
	// Name is a short word; job ids and file names begin with it.
	Name string
	// Edition is the version of the numerics that compute the job; 9 if the file names none.
	Edition int
	// Seed decides initial values, dropout masks, augmentation and the order of records.
	Seed uint64
	// Priority orders queued jobs: the highest starts first. Usually 0.
	Priority int
	// Data describes the training and test records.
	Data dataset.Spec
	// Augment lists the random changes to the training records, in order.
	Augment []nn.Node
	// Net describes the network and its training. Its lengths (epochs, steps) depend on
	// the data; Network fills them in.
	Net nn.Spec
	// Pretrained lists the pretrained entries of the model. Net has the layers of those that are pinned.
	Pretrained []Pretrained
	// Auto is set for "model: auto" or no model. Net then has no layers; package prepare chooses them.
	Auto *Auto
	// Start names the weights that training starts from.
	Start Start
	// Epochs is the number of passes over the data; 0 if only Steps bounds the job.
	Epochs int
	// Steps is the number of updates after which the job ends, if need be in the middle of
	// an epoch; 0 if only Epochs bounds the job.
	Steps int
	// GlobalBatch is the number of records per step, at least Lanes.
	GlobalBatch int
	// Lanes is the number of fixed slices of a global batch. A job cannot use more workers
	// than it has lanes.
	Lanes int
	// Scale is the cluster that the job is planned for; nil if it names none.
	Scale *Scale
	// ShuffleInLane is true for "shuffle: lane": a record stays in one lane for all epochs.
	ShuffleInLane bool
	// InOrder is true for "shuffle: none".
	InOrder bool
	// DropLast skips the last batch of an epoch if it is short.
	DropLast bool
	// Draws is the number of epochs that the training data hold, one after the other; 0 means 1.
	Draws int
	// FeedSteps is the number of steps in an epoch of a job whose client feeds the batches; otherwise 0.
	FeedSteps int
	// Exact is true for "arithmetic: exact".
	Exact bool
	// Calibrate asks for the calibration of quantiles, or of the probabilities of classes.
	Calibrate bool
	// ScoreAnswers is the number of held-out records that a language model answers after training.
	ScoreAnswers int
	// Workers bounds the number of workers, 1 <= Min <= Max <= Lanes.
	Workers Workers
	// Checkpoint configures when the training state is saved.
	Checkpoint Checkpoint

	source *source
}

// StartsAsPublished reports whether the job starts from one pretrained model, without an adapter or other weights.
func (s *Spec) StartsAsPublished() bool {
	return len(s.Pretrained) == 1 && s.Pretrained[0].Base == "" && s.Start.Weights == ""
}

// Workers bounds the number of workers and their memory. A job waits for Min workers and
// uses at most Max.
type Workers struct {
	Min, Max int
	// Prefer is the number of workers that the job takes if they are free, even if fewer are faster. It may be 0.
	Prefer int
	// Records is the largest number of records that a worker computes at once, which
	// bounds its memory; 0 computes all of its lanes at once. It is at least a lane's
	// share of the global batch, and does not change the result.
	Records int
	// Features is the size in MiB of a worker's cache for the output of frozen layers. It
	// does not change the result.
	Features int
	// Verify is the fraction of the steps, from 0 to 1, whose lanes a second worker recomputes.
	// It does not change the result.
	Verify float64
	// Labels lists those that a worker must have, in ascending order and separated by commas.
	Labels string
}

// Rows returns the number of records that a worker computes at once if it has lanes of
// at most perLane records each.
func (w Workers) Rows(perLane, lanes int) int {
	if w.Records == 0 {
		return perLane * lanes
	}
	return min(perLane*lanes, max(w.Records, perLane))
}

// Checkpoint configures when the training state is saved.
type Checkpoint struct {
	// Every is the number of steps from one checkpoint to the next; 0 saves by time.
	Every int
	// Keep is the number of checkpoints that a worker keeps, the newest ones.
	Keep int
}

// Length returns the number of steps and epochs of the job for epochs of stepsPerEpoch
// steps. Steps may cut the last epoch short.
func (s *Spec) Length(stepsPerEpoch int) (steps, epochs int) {
	stepsPerEpoch = max(stepsPerEpoch, 1)
	steps = s.Epochs * stepsPerEpoch
	if s.Steps > 0 && (steps == 0 || s.Steps < steps) {
		steps = s.Steps
	}
	return steps, (steps + stepsPerEpoch - 1) / stepsPerEpoch
}

// Network returns the description of the network for nn.NewPlan, for a dataset with
// stepsPerEpoch steps per epoch.
func (s *Spec) Network(stepsPerEpoch int) nn.Spec {
	net := s.Net
	net.Steps, net.Epochs = s.Length(stepsPerEpoch)
	net.StepsPerEpoch, net.GlobalBatch = stepsPerEpoch, s.GlobalBatch
	net.Tested = !s.Data.Test.IsZero() || !s.Data.Validation.IsZero()
	return net
}

// Canonical returns the job as YAML, with all overrides applied. Decoding it gives the
// same Spec, whose canonical form is the same text.
func (s *Spec) Canonical() []byte { return render(s.source.root) }
