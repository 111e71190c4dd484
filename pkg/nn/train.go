package nn

import (
	"cmp"
	"errors"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/engine/exec"
	"github.com/lockstep-ml/lockstep/internal/engine/graph"
	"github.com/lockstep-ml/lockstep/internal/engine/training"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Trainer trains a network. It connects the Parameters, an Executor that computes their gradient, and an optimizer that
// updates them. The package documentation describes the calls that make up a step. Only one goroutine at a time may use
// a Trainer.
type Trainer struct {
	plan     *Plan
	params   *graph.Store
	exec     *Executor
	grad     *training.Gradient
	stats    *training.Stats
	epoch    *training.EpochStats
	opt      *training.Optimizer
	layers   *training.Committer
	eval     *Evaluator
	monitor  *training.Monitor
	frozen   frozenHash
	replicas *Replicas // replicas holds the state for training with local steps (DiLoCo). It is nil for other jobs.
	// norm is the norm of the current step's gradient, which Settle records for the update. It is 0 if it was not
	// measured.
	norm     float64
	division division
	// outliers lists the input channels that int8 layers compute in float32, as chosen for the initial weights.
	outliers graph.Channels

	// calibration maintains separate running statistics, such as those of batch_norm, for the moving average of the
	// weights. It is nil if the job needs none.
	calibration *calibration
	scaled      *graph.Store // the temperature-scaled model during AtTemperature; otherwise nil
}

// NewTrainer allocates a trainer for batches of at most maxLanes lanes, where a lane is one slice of a batch. The
// trainer computes at most maxRows records at once, so no lane may have more records than that. Call Init or SetState
// before training.
func NewTrainer(eng *tensor.Engine, plan *Plan, maxRows, maxLanes int) (*Trainer, error) {
	if plan.g.IsOutline {
		return nil, graph.ErrOutline
	}
	if slices.ContainsFunc(plan.g.Params, func(p graph.Param) bool { return p.Int8 && p.Factor > 0 }) {
		return nil, errors.New("nn: a Plan that AllInt8 returned is only for inference, and cannot be trained; to train, call WithInt8 " +
			"instead")
	}
	mem := new(tensor.Arena)
	t := &Trainer{plan: plan, params: graph.AllocateParameters(plan.g, mem), stats: training.NewStats(plan.g), epoch: training.NewEpochStats(plan.g)}
	if err := t.quantize(eng); err != nil {
		return nil, err
	}
	t.opt, t.monitor = training.NewOptimizer(eng, t.params, mem), training.NewMonitor(t.params, mem)
	if err := t.allocate(mem, maxRows, maxLanes); err != nil {
		return nil, err
	}
	return t, nil
}

// quantize converts the initial weights to int8 where the plan requires it, and chooses their outlier channels. This
// may read files and fail, so it cannot be left to Init, which returns no error.
func (t *Trainer) quantize(eng *tensor.Engine) (err error) {
	if !t.plan.HasOutlierChannels() {
		return t.params.Quantize(eng)
	}

	t.params.Init(eng)
	if err := t.params.Quantize(eng); err != nil {
		return err
	}
	t.outliers, err = (&Parameters{t.params, t.plan}).chooseOutliers(eng)
	return err
}

// Resize changes the trainer's maxRows and maxLanes. It keeps the training state, without making a second copy of it,
// and calls tensor.Engine.Release to free the engine's memory.
//
// The feature cache, the Buckets, the Replicas and all callbacks are reset, so the caller must set them up again. After
// an error, the trainer cannot be used.
func (t *Trainer) Resize(maxRows, maxLanes int) error {
	state := t.state(false)
	t.exec, t.grad, t.eval, t.calibration, t.replicas = nil, nil, nil, nil, nil
	t.opt.Progress, t.opt.Pending = nil, nil
	t.WatchDirections(nil)
	t.DivideUpdates(1, nil)
	t.opt.Eng.Release()
	machine.Reclaim(t.plan.Memory(maxRows, maxLanes))
	if err := t.allocate(new(tensor.Arena), maxRows, maxLanes); err != nil {
		return err
	}
	// Copy the training state into the tensors that were reallocated. Most tensors still use the same memory as before,
	// and are copied onto themselves.
	for i, to := range t.state(false) {
		copy(to.F32, state[i].F32)
		copy(to.I32, state[i].I32)
	}
	return nil
}

// allocate creates the parts of the trainer whose size depends on the batch.
func (t *Trainer) allocate(mem *tensor.Arena, maxRows, maxLanes int) (err error) {
	eng, plan := t.opt.Eng, t.plan
	if t.exec, err = executorOf(eng, &Parameters{t.opt.Model(), plan}, exec.Workspace{Arena: mem, Train: true}, maxRows, maxLanes); err != nil {
		return err
	}
	t.grad = training.NewGradient(eng, plan.g, mem, maxLanes)
	t.exec.run.Back = exec.NewBackprop(t.opt, t.grad, t.stats)
	t.exec.run.SharePrefix()
	t.layers = training.NewCommitter(t.stats, t.params, 0)
	if plan.g.Calibrates() {
		t.calibration = newCalibration(t)
	}
	t.eval = NewEvaluator(t.exec)
	if plan.g.Local.Steps > 0 {
		t.replicas = newReplicas(t, mem)
	}
	return nil
}

// Plan returns the plan that the trainer was made for.
func (t *Trainer) Plan() *Plan { return t.plan }

// SetLength makes the learning rate schedule end after the given number of steps. If steps is 0, the plan's number of
// steps applies. The length is not saved in the State.
func (t *Trainer) SetLength(steps int) { t.opt.Length = cmp.Or(steps, t.plan.g.Spec.Total()) }

// rateFactor returns the factor by which the schedule multiplies the learning rate in the given update, counted from 0.
func (t *Trainer) rateFactor(update int) float64 {
	return t.plan.g.Sched.Factor(update, t.opt.Length)
}

// Gradient runs the forward and the backward pass on b, and sums the gradients of its lanes (slices of the batch) into
// Buckets. The gradient is that of the summed loss, and Commit averages it later.
//
// Gradient calls ready(i) as soon as bucket i is final, in order and on the calling goroutine, so that the all-reduce
// can overlap with the backward pass. ready may be nil.
//
// The training state does not change, so Gradient can be repeated, and its result can be discarded. If b has more than
// maxRows records, its lanes are computed in several turns, with the same result. In the first steps, Gradient may
// compute only a few records to estimate the gradient's scale (see Probing).
func (t *Trainer) Gradient(b *Batch, ready func(bucket int)) error {
	if err := t.exec.run.Check(b); err != nil {
		return err
	}
	if t.Probing() {
		b = t.probeBatch(b)
	}
	t.opt.Pending = nil
	t.stats.Begin(b)
	t.exec.run.Back.Postponed.N = nil // Discard any postponed work that a failed step has left behind.
	if err := t.grad.Begin(b, t.exec.run.Back.Share); err != nil {
		return err
	}
	if t.calibration != nil {
		if err := t.calibration.measure(b); err != nil {
			return err
		}
	}
	if err := t.exec.run.Backpropagate(b, ready); err != nil {
		return err
	}
	t.stats.Write(b, t.grad)
	return nil
}

// Buckets returns the parts of the gradient, in the order in which Gradient completes them. The slices stay the same
// for the life of the trainer, except that a Sparse bucket changes its length. Their contents are not valid after
// Commit.
func (t *Trainer) Buckets() []Bucket { return t.grad.Buckets }

// Stats returns the losses, metrics and gradient maxima of the last Gradient, encoded as int32s. Only the entries of
// this rank's lanes are filled in, and all others are 0. Before calling Commit, the caller must sum this slice over all
// ranks, in place.
func (t *Trainer) Stats() []int32 { return t.stats.Exchanged() }

// Finite reports whether all losses and gradients that this rank computed in the last Gradient are finite. If they are
// not, the contents of Buckets and Stats depend on the CPU's instruction set.
func (t *Trainer) Finite() bool {
	return graph.AllFinite(t.stats.LaneTotals) && graph.AllFinite(t.grad.Maxima) && t.grad.Prefix.Finite()
}

// ShareWith sets the all-reduce that the trainer calls when it needs data from other ranks in the middle of a
// computation. The function sum must replace the contents of its argument by their element-wise sum over all ranks. A
// trainer that computes the whole batch itself needs no such function.
//
// Gradient calls sum for batch_norm, Spec.Outputs, Spec.Prefix, sparse gradients and the contrastive loss. Evaluate
// calls it for the contrastive loss, and EvalResult calls it for roc_auc. Every rank makes the same number of calls in
// a step, and in the same order relative to the ready calls of Gradient.
func (t *Trainer) ShareWith(sum func(words []int32) error) {
	t.exec.run.Back.Share, t.eval.sum = sum, sum
}

// CatchUp computes a weight gradient that the backward pass has postponed, if there is one. The function given to
// ShareWith may call it, on the goroutine of Gradient, to do useful work while it waits for other ranks. Otherwise the
// gradient is computed after that function returns.
func (t *Trainer) CatchUp() { t.exec.run.Back.CatchUp() }

// WatchBackward sets a function that Gradient calls with true when a backward pass begins, and with false when it ends.
// Gradient spends the rest of its time on the forward pass and the loss.
func (t *Trainer) WatchBackward(watch func(running bool)) { t.exec.run.Back.Watch = watch }

// WatchProgress sets a function that the trainer calls before each layer, in training and in evaluation. Its argument
// is roughly the fraction of the batch's work that is done. If the function returns an error, the remaining layers are
// skipped, and the computation fails with that error.
//
// Commit also calls the function, with the argument 1, before Muon orthogonalizes a large matrix. Resize removes the
// function.
func (t *Trainer) WatchProgress(watch func(done float64) error) {
	t.exec.run.Back.Progress, t.opt.Progress = watch, watch
}

// Replicas returns the object that trains a job with local steps (see Spec.LocalSteps). It returns nil for other jobs.
func (t *Trainer) Replicas() *Replicas { return t.replicas }
