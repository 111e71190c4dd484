package worker

import (
	"context"

	"github.com/lockstep-ml/lockstep/internal/engine/exec"
	"github.com/lockstep-ml/lockstep/internal/engine/metric"
	"github.com/lockstep-ml/lockstep/internal/engine/training"
	"github.com/lockstep-ml/lockstep/internal/task/heldout"
	"github.com/lockstep-ml/lockstep/internal/trainer/trainloop"
	"github.com/lockstep-ml/lockstep/internal/transport/overlap"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// learner lists the methods of [nn.Trainer] that the worker calls.
type learner interface {
	trainloop.Trainer
	// Init sets the parameters from the job's seed.
	Init()
	// WatchBackward sets the function that Gradient calls when a backward pass begins and ends.
	WatchBackward(watch func(running bool))
	// WatchProgress sets a function that is called before each layer is computed. If the function returns an error, the
	// computation is aborted.
	WatchProgress(watch func(done float64) error)
	// EvalFinite reports whether the evaluation is free of NaN.
	EvalFinite() bool
	// EpochResult returns the loss and metrics over all steps since ResetEpoch. The underlying statistics are included
	// in Checkpoint.
	EpochResult() nn.Outcome
	ResetEpoch()

	// To evaluate, call ResetEval, then Evaluate for each batch, sum EvalStats over the
	// ranks, and call EvalResult.
	ResetEval()
	Evaluate(b *nn.Batch) error
	EvalStats() []int32
	EvalResult() (loss float64, metrics []float64, err error)
	// Predict returns the model's first output for the records in b, which must all belong to one lane (slice of the
	// global batch).
	Predict(b *nn.Batch, rows int) ([]float32, error)
	// Evaluated records an evaluation result in the training state. The returned Verdict states whether the current
	// parameters are kept as the best so far, and whether training should stop.
	Evaluated(loss float64, metrics []float64) training.Verdict
	// OnRecords calls the given function. During the call, Evaluate and Predict use the cached outputs of frozen layers
	// for the records of the given dataset.
	OnRecords(source exec.Source, do func() error) error
	// OnModel calls the given function. During the call, evaluations use the parameters of the final model, which with
	// early stopping may be older than the current ones.
	OnModel(do func() error) error
	// AtTemperature is like OnModel, but also divides the model's logits by temperature. During the call, ParamTensors
	// returns the scaled model.
	AtTemperature(temperature float64, do func() error) error
	// Decide applies decision thresholds to the metrics of the following evaluations. nil removes them.
	Decide(*metric.Decisions)

	// Checkpoint returns the tensors of the training state without copying them. Frozen parameters are represented by a
	// hash.
	//
	// SetState replaces the training state with a copy of the given tensors, and changes nothing if it returns an
	// error.
	//
	// ParamTensors returns the tensors for the model file.
	Checkpoint() []nn.Tensor
	SetState(from []nn.Tensor) error
	ParamTensors() []nn.Tensor
	// RestoreBuffers returns the buffers into which a checkpoint should be read before it is passed to SetState.
	RestoreBuffers() []nn.Tensor
	// ForgetStart frees the initial weights and reports whether there were any. If there were, Init must not be called
	// afterwards.
	ForgetStart() bool
}

// replicas lists the methods of [nn.Replicas] that the worker calls in a job with local steps.
type replicas = trainloop.Replicas

// ring all-reduces vectors among the workers of a job. [*allreduce.Ring] implements it.
type ring interface{ overlap.Ring }

// batches is a data loader. Each call of Next returns this rank's batch for the next step. The batch is valid until the
// following call.
type batches interface {
	Next(ctx context.Context) (*nn.Batch, error)
	Close()
}

// measured is a dataset on which the model is evaluated.
type measured struct {
	// validation and training identify the split. Both are false for test data.
	validation, training bool
	open                 func(ctx context.Context, lanes []int) (batches, error)
	steps                int
}

func (m *measured) String() string {
	if m.training {
		return "training"
	}
	if m.validation {
		return "validation"
	}
	return "test"
}

// task is a job that has been prepared for training on this worker. It is reused when the job's set of workers changes.
type task struct {
	job string
	// digest is a hash of the job file and the data. Checkpoints with a different digest are rejected.
	digest string
	// earlier lists the digests of other jobs from whose checkpoints this job may resume. See Config.ContinueJobs.
	earlier []string
	edition int
	span    span
	// modelBytes is the size of all parameters as float32, including frozen parameters.
	modelBytes int64

	metrics []string // the names of the metrics, in the order of their values

	// localSteps is the number of optimizer steps that each lane (slice of the global batch) takes on its own between
	// two all-reduces. 0 means that gradients are all-reduced in every step.
	localSteps int
	// savesLast forces a checkpoint at the end of the job. See Config.SaveLast.
	savesLast bool
	// checkpointEvery is the number of steps between checkpoints. If it is 0, checkpoints are scheduled by time.
	checkpointEvery int
	checkpointKeep  int     // number of checkpoints to keep
	verify          float64 // fraction of the steps that a second worker recomputes
	// digestEvery is the number of steps between checks that all ranks have the same state.
	digestEvery int

	// members lists the workers of the current ring. The agent updates it before it calls newLearner.
	members []*pb.Member
	// newLearner returns a trainer that can compute the given lanes (slices of the global batch).
	//
	// If an old trainer is passed, the new one takes over its memory and its training state. The old trainer must not
	// be used afterwards, unless newLearner failed with a localError. Without an old trainer, the new trainer's state
	// is uninitialized.
	newLearner func(lanes []int, old learner) (learner, error)
	// replicas returns the part of a trainer that runs local steps. It is required only if localSteps is positive.
	replicas func(l learner) replicas
	// models returns the trained and the initial weights, for the analysis of held-out records.
	models func(l learner) heldout.Models
	// underflow returns a warning if much of the gradient on batch b is too small for the integers in which it is
	// summed. It may be nil. See [nn.Trainer.Underflow].
	underflow func(l learner, b *nn.Batch) (string, error)
	// begin, if not nil, is called whenever the worker is about to join a new ring. ctx is cancelled when training on
	// that ring is stopped.
	begin func(ctx context.Context, members []*pb.Member)
	// train returns a loader for the training batches that starts at the given position and continues through all later
	// epochs.
	train func(ctx context.Context, lanes []int, from position) (batches, error)
	// batch returns one training batch, which is valid until the next call.
	batch func(lanes []int, at position) (*nn.Batch, error)
	// remaining lists the training records that the epoch will use from the given position onward. It is nil if the
	// client streams the batches.
	remaining func(from position) []int32
	// feed reads the training batches if the client streams them, and then replaces the "train" and "batch" functions
	// above. Otherwise it is nil.
	feed *fedData
	// movable gives access to the training data for load balancing. It is nil unless the job redistributes its work
	// among the ranks in every step.
	movable *movable
	// meanTokens is the mean number of tokens in a training record, or 0 if all records cost the same to compute.
	meanTokens float64
	// recent measures this worker's recent speed for load balancing. Older steps have exponentially less weight.
	recent effort
	// epochEnd is evaluated after each epoch: the validation data, or the test data if there
	// is no validation data, or nil if there is neither.
	epochEnd *measured
	// evaluatesStart is true if the job's initial weights are evaluated before the first step, on the same data as
	// after each epoch. If judgesStart is also true, early stopping and the learning rate schedule take that result
	// into account.
	evaluatesStart, judgesStart bool
	// jobEnd is the test data if the job also has validation data, and nil otherwise. It is evaluated only once, on the
	// finished model. Test results would be too optimistic if they had influenced the choice of the model.
	jobEnd *measured
	// sample opens the first epoch of the training data, for analyses of the finished model that need a sample of
	// training records.
	sample func(ctx context.Context, lanes []int) (batches, error)
	// study, if not nil, analyzes the finished model's predictions on the held-out records, for example to choose a
	// threshold.
	study func(heldout.Sum) (*heldout.Result, error)
	// temperature fits the temperature that calibrates a classifier. It is nil if the job does not calibrate its model.
	temperature func(heldout.Sum) (*heldout.Temperature, error)
	// calibratesStart is false if the start model gets no temperature when early stopping keeps it.
	calibratesStart bool
	// thresholds chooses the decision thresholds of a multi-label classifier, whose labels are listed in labels. It is
	// nil if the job does not tune its thresholds.
	thresholds func(heldout.Sum) (*heldout.LabelThresholds, error)
	labels     []string
	// refit supplies the data for the final retraining on all records. It is nil unless the job sets data.refit.
	refit *refitData
	// saveModel writes the model file to this worker's disk and returns a handle for uploading it. The second argument
	// holds what was derived from the held-out records, such as a threshold, and is stored in the file.
	saveModel func(r *replica, learned *heldout.Result) (finished, error)
	// saveOptimizer returns a function that uploads the given optimizer state to the coordinators.
	saveOptimizer func(slots []nn.Tensor) func(context.Context) error
	// close closes the job's datasets and input files.
	close func() error
}
