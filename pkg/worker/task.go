package worker

import (
	"context"

	"github.com/lockstep-ml/lockstep/internal/task/heldout"
	"github.com/lockstep-ml/lockstep/internal/trainloop"
	"github.com/lockstep-ml/lockstep/internal/transport/overlap"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// learner is the part of nn.Trainer that a generation drives.
type learner interface {
	trainloop.Trainer
	// Init sets the parameters from the job's seed.
	Init()
	// WatchBackward sets the function that Gradient calls when a backward pass begins and ends.
	WatchBackward(watch func(running bool))
	// WatchProgress sets the function that is called before each layer. Its error interrupts the computation.
	WatchProgress(watch func(done float64) error)
	// EvalFinite reports whether the evaluation is free of NaN.
	EvalFinite() bool
	// EpochResult returns the loss and metrics of all steps since ResetEpoch. Their statistics are
	// part of Checkpoint.
	EpochResult() nn.Outcome
	ResetEpoch()

	// To evaluate, call ResetEval, then Evaluate for each batch, sum EvalStats over the
	// ranks, and call EvalResult.
	ResetEval()
	Evaluate(b *nn.Batch) error
	EvalStats() []int32
	EvalResult() (loss float64, metrics []float64, err error)
	// Predict returns the model's first output for the records of one lane.
	Predict(b *nn.Batch, rows int) ([]float32, error)
	// Evaluated records the result in State, and returns whether to keep the parameters and
	// whether to stop.
	Evaluated(loss float64, metrics []float64) nn.Verdict
	// OnModel calls do. During the call, evaluations measure the finished model.
	OnModel(do func() error) error
	// AtTemperature is OnModel for the model with its logits divided, which ParamTensors then returns.
	AtTemperature(temperature float64, do func() error) error

	// Checkpoint returns views of the training state, with a hash for the frozen parameters.
	// SetState copies a state, or returns an error and changes nothing. ParamTensors returns the
	// contents of the model file.
	Checkpoint() []nn.Tensor
	SetState(from []nn.Tensor) error
	ParamTensors() []nn.Tensor
	// RestoreBuffers returns the memory into which to read a checkpoint for SetState.
	RestoreBuffers() []nn.Tensor
	// ForgetStart frees initial weights, and reports whether there were any. Init is wrong afterwards.
	ForgetStart() bool
}

// replicas is the part of nn.Replicas that a generation drives.
type replicas = trainloop.Replicas

// ring sums vectors over the ranks of one generation. *allreduce.Ring implements it.
type ring interface{ overlap.Ring }

// batches returns the merged micro-batches of some lanes, step by step. A batch is valid
// until the next call.
type batches interface {
	Next(ctx context.Context) (*nn.Batch, error)
	Close()
}

// measured is a dataset on which the model is evaluated.
type measured struct {
	validation, training bool // the kind of data; neither for test data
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

// task is a job that is ready for training on this worker. It stays the same for every
// generation.
type task struct {
	job    string
	digest string // a hash of job file and data; states with another digest are refused
	// earlier has the digests of other jobs whose states are accepted; see Config.ContinueJobs.
	earlier []string
	edition int
	span    span
	// modelBytes is the size of all parameters as float32, the frozen ones included.
	modelBytes int64

	metrics []string // the names of the metrics, in the order of their values

	localSteps      int     // steps that a lane takes by itself in a round; 0 combines the lanes in every step
	savesLast       bool    // see Config.SaveLast
	checkpointEvery int     // steps between checkpoints; 0 means by time
	checkpointKeep  int     // number of checkpoints to keep
	verify          float64 // fraction of the steps that a second worker recomputes
	digestEvery     int     // steps between comparisons of the replicas

	// newLearner returns a learner for a set of lanes. It takes over the memory and the state of old, which
	// stays usable only after a localError. If old is nil, the state is undefined.
	newLearner func(lanes []int, old learner) (learner, error)
	// replicas returns those of a learner; it is needed if there are localSteps.
	replicas func(l learner) replicas
	// models returns the weights of a learner for the study.
	models func(l learner) heldout.Models
	// underflow is nn.Trainer.Underflow; it may be nil.
	underflow func(l learner, b *nn.Batch) (string, error)
	// begin, unless it is nil, is called before each generation. ctx ends with that.
	begin func(ctx context.Context, members []*pb.Member)
	// train returns the training batches from a position on, across epochs.
	train func(ctx context.Context, lanes []int, from position) (batches, error)
	// batch returns one training batch, which is valid until the next call.
	batch func(lanes []int, at position) (*nn.Batch, error)
	// remaining returns the training records of an epoch from a position on; it is nil in a fed job.
	remaining func(from position) []int32
	// feed replaces train and batch if the client sends the batches; otherwise it is nil.
	feed *fedData
	// movable is nil unless the lanes may move in every step.
	movable *movable
	// meanTokens is the mean length of a training record, or 0 if all records are the same work.
	meanTokens float64
	// recent is what this worker has computed lately; older steps count less.
	recent effort
	// epochEnd is evaluated after each epoch: the validation data, or the test data if there
	// is no validation data, or nil if there is neither.
	epochEnd *measured
	// evaluatesStart means that epochEnd is also evaluated before the first step. With
	// judgesStart, that counts for early stopping and the schedule.
	evaluatesStart, judgesStart bool
	// jobEnd is the test data if the job also has validation data, otherwise nil. It is
	// evaluated only once, on the finished model, because a result on data that helped to
	// choose the model would be too good.
	jobEnd *measured
	// sample opens the first epoch of the training data, for the study.
	sample func(ctx context.Context, lanes []int) (batches, error)
	// study, unless it is nil, returns what the job learns from its held-out records.
	study func(heldout.Sum) (*heldout.Result, error)
	// temperature is nil unless the job calibrates a classifier.
	temperature func(heldout.Sum) (*heldout.Temperature, error)
	// refit is nil unless the job ends with one.
	refit *refitData
	// saveModel returns the model with the result of the study, and keeps a copy on the disk.
	saveModel func(r *replica, learned *heldout.Result) (finished, error)
	// saveOptimizer returns a function that makes the optimizer's state durable.
	saveOptimizer func(slots []nn.Tensor) func(context.Context) error
	// close closes the data.
	close func() error
}
