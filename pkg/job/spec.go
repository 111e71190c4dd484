package job

import (
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// Spec is the content of a valid job file. docs/reference/job/fields.md explains the fields.
type Spec struct {
	// Name is a short identifier for the job. Job IDs and file names begin with it.
	Name string
	// Edition is the version of the numerics with which the job is computed. It is 9 if the file states no edition and
	// uses no field that needs a later one.
	Edition int
	// Seed is the random seed for weight initialization, dropout masks, augmentation and shuffling.
	Seed uint64
	// Priority orders queued jobs: the highest starts first. Usually 0.
	Priority int
	// Data describes the training and test records.
	Data dataset.Spec
	// Augment lists the data augmentations for the training records, in the order in which they are applied.
	Augment []nn.Node
	// Net describes the network and how it is trained. Its numbers of epochs and steps are unset, because they depend
	// on the size of the data. [Spec.Network] fills them in.
	Net nn.Spec
	// Pretrained lists the pretrained models among the job's layers. Net includes the layers of a pretrained model only
	// once that model's configuration is known.
	Pretrained []Pretrained
	// Auto is non-nil if the job has "model: auto" or no model at all. Net then has no layers until package prepare
	// chooses them.
	Auto *Auto
	// Start describes the file of weights that training starts from, if any.
	Start Start
	// Epochs is the number of passes over the data. It is 0 if only Steps limits the length of the job.
	Epochs int
	// Steps is the number of updates after which the job ends, even in the middle of an epoch. It is 0 if only Epochs
	// limits the length of the job.
	Steps int
	// GlobalBatch is the number of records per training step, summed over all workers. It is at least Lanes.
	GlobalBatch int
	// Lanes is the number of fixed slices into which each global batch is divided. Each worker computes whole lanes, so
	// a job cannot use more workers than it has lanes.
	Lanes int
	// Scale describes the cluster that the job's settings are chosen for. It is nil if the job has no "scale" field.
	Scale *Scale
	// ShuffleInLane is true for "shuffle: lane". Each record then stays in the same lane (slice of the global batch) in
	// all epochs.
	ShuffleInLane bool
	// InOrder is true for "shuffle: none", which trains on the records in their stored order.
	InOrder bool
	// DropLast skips the last batch of an epoch if it is short.
	DropLast bool
	// Draws is the number of copies of the dataset that the training data contains. They are stored one after another,
	// and each supplies one epoch. Typically, each copy is augmented differently. 0 means 1.
	Draws int
	// FeedSteps is the number of steps per epoch for a job whose client sends the batches during training. It is 0 for
	// other jobs.
	FeedSteps int
	// Exact is true for "arithmetic: exact", which makes the result bit-identical for any number of workers.
	Exact bool
	// Calibrate enables the calibration of predicted quantiles or class probabilities after training.
	Calibrate bool
	// CalibrateStart is false if the start model must stay as it is when early stopping keeps it.
	CalibrateStart bool
	// TuneThresholds enables the choice of a multi-label classifier's decision thresholds after training.
	TuneThresholds bool
	// ScoreAnswers is the number of held-out records for which a language model generates answers after training, so
	// that the answers can be scored.
	ScoreAnswers int
	// Workers bounds the number of workers, 1 <= Min <= Max <= Lanes.
	Workers Workers
	// Checkpoint configures when the training state is saved.
	Checkpoint Checkpoint

	source *source
}

// StartsAsPublished reports whether the job starts from exactly one pretrained model with its published weights,
// without a PEFT adapter or a start.weights file on top.
func (s *Spec) StartsAsPublished() bool {
	return len(s.Pretrained) == 1 && s.Pretrained[0].Base == "" && s.Start.Weights == ""
}

// Workers limits the number of workers that a job uses, and their memory use. A job waits until Min workers are
// available, and uses at most Max.
type Workers struct {
	Min, Max int
	// Prefer is the number of workers that the job takes if they are free, even if it would run faster on fewer. 0
	// means no preference.
	Prefer int
	// Records is the largest number of records that a worker computes at once, which limits its memory use. It must be
	// at least the size of one lane, which is the global batch divided by the number of lanes. It does not change the
	// result. 0 sets no explicit limit.
	Records int
	// Features is the size in MiB of a worker's cache for the output of frozen layers. It
	// does not change the result.
	Features int
	// Verify is the fraction of steps, from 0 to 1, in which a second worker repeats the computation to detect faulty
	// machines. It does not change the result.
	Verify float64
	// Labels lists the labels that a worker must have to run the job, sorted and separated by commas.
	Labels string
}

// Rows returns the number of records that a worker computes at once. lanes is the number of lanes (slices of the global
// batch) assigned to the worker, and perLane is the maximum number of records in a lane.
func (w Workers) Rows(perLane, lanes int) int {
	if w.Records == 0 {
		return perLane * lanes
	}
	return min(perLane*lanes, max(w.Records, perLane))
}

// Checkpoint configures when the training state is saved.
type Checkpoint struct {
	// Every is the number of steps between checkpoints. If it is 0, checkpoints are saved based on elapsed time
	// instead.
	Every int
	// Keep is the number of most recent checkpoints that a worker keeps.
	Keep int
}

// Length returns the job's total number of steps and epochs, given the number of steps per epoch. The last epoch may be
// incomplete if Steps ends the job first.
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

// Canonical returns the job as YAML, with all overrides applied. Decoding that text gives the same Spec, and the same
// canonical text again.
func (s *Spec) Canonical() []byte { return render(s.source.root) }
