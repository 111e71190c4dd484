package nn

import (
	"cmp"
	"errors"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/exec"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/graph"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/training"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Trainer trains a network. It connects a store of Parameters, an Executor that computes their
// gradient, and an optimizer that updates them. Only one goroutine at a time may use it.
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
	replicas *Replicas // nil without local steps
	norm     float64   // of the settled gradient
	division division
	outliers graph.Channels // those of the initial weights

	calibration *calibration // nil unless the moving average has running statistics
	scaled      *graph.Store // the model during AtTemperature; otherwise nil
}

// NewTrainer allocates a trainer for batches of at most maxLanes lanes. It computes at
// most maxRows records at once, so no lane may have more. Call Init or SetState
// before training.
func NewTrainer(eng *tensor.Engine, plan *Plan, maxRows, maxLanes int) (*Trainer, error) {
	if plan.g.IsOutline {
		return nil, graph.ErrOutline
	}
	if slices.ContainsFunc(plan.g.Params, func(p graph.Param) bool { return p.Int8 && p.Factor > 0 }) {
		return nil, errors.New("nn: the plan of AllInt8 cannot be trained; use WithInt8")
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

// quantize makes the int8 form of the initial weights, and chooses their outlier channels. That may read
// files, so Init cannot do it.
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

// Resize makes the trainer one for other batches, as NewTrainer would, without a second copy of its state.
// The feature cache, Buckets, Replicas and the functions that were set do not carry over. It releases the
// engine: see tensor.Engine.Release. After an error the trainer cannot be used.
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
	for i, to := range t.state(false) { // most of them are still the same memory
		copy(to.F32, state[i].F32)
		copy(to.I32, state[i].I32)
	}
	return nil
}

// allocate makes the parts of the trainer that depend on the size of a batch.
func (t *Trainer) allocate(mem *tensor.Arena, maxRows, maxLanes int) (err error) {
	eng, plan := t.opt.Eng, t.plan
	if t.exec, err = executorOf(eng, &Parameters{t.opt.Model(), plan}, exec.Workspace{Arena: mem, Train: true}, maxRows, maxLanes); err != nil {
		return err
	}
	t.grad = training.NewGradient(eng, plan.g, mem, maxLanes)
	t.exec.run.Back = exec.NewBackprop(t.opt, t.grad, t.stats)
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

// SetLength makes the learning rate schedule end after a number of steps; 0 means those of the plan.
// The length is not part of the State.
func (t *Trainer) SetLength(steps int) { t.opt.Length = cmp.Or(steps, t.plan.g.Spec.Total()) }

// rateFactor returns the factor of the learning rate for an update, counted from 0.
func (t *Trainer) rateFactor(update int) float64 {
	return t.plan.g.Sched.Factor(update, t.opt.Length)
}

// Gradient computes the gradient of the sum of the loss over the records of b, lane by
// lane. It calls ready(i) when bucket i is final, in order, on this goroutine; ready may
// be nil. The replicated state does not change, so Gradient can be repeated or its result
// discarded. If the batch has more rows than the trainer was made for, some lanes are computed
// after the others, with the same result. See also Probing.
func (t *Trainer) Gradient(b *Batch, ready func(bucket int)) error {
	if err := t.exec.run.Check(b); err != nil {
		return err
	}
	if t.Probing() {
		b = t.probeBatch(b)
	}
	t.opt.Pending = nil
	t.stats.Begin(b)
	t.exec.run.Back.Postponed.N = nil // of a step that failed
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

// Buckets returns the parts of the gradient, in the order in which Gradient completes
// them. The slices stay the same for the life of the trainer, but for the length of a Sparse
// bucket. Commit uses up their content.
func (t *Trainer) Buckets() []Bucket { return t.grad.Buckets }

// Stats returns the words of this attempt. Those of the local lanes are filled in, all
// others are 0. Commit needs their sum over the ranks, in the same slice.
func (t *Trainer) Stats() []int32 { return t.stats.Exchanged() }

// Finite reports whether the losses and gradients of the local lanes in the last Gradient are finite.
// If they are not, the bits of Buckets and Stats depend on the instruction set.
func (t *Trainer) Finite() bool {
	return graph.AllFinite(t.stats.LaneTotals) && graph.AllFinite(t.grad.Maxima)
}

// ShareWith sets the function that sums words over all ranks in the middle of a step, which
// batch_norm, Spec.Outputs and sparse gradients need, in Evaluate, which contrastive needs too, and in
// EvalResult, which roc_auc needs. Every rank calls it
// equally often in a step, in the same order relative to the ready calls of Gradient. A trainer
// that computes all lanes needs none.
func (t *Trainer) ShareWith(sum func(words []int32) error) {
	t.exec.run.Back.Share, t.eval.sum = sum, sum
}

// CatchUp does the work that the backward pass has postponed, if there is any. The function given
// to ShareWith may call it, on the goroutine of Gradient, while it waits for other ranks.
// Otherwise the work is done after the exchange.
func (t *Trainer) CatchUp() { t.exec.run.Back.CatchUp() }

// WatchBackward sets a function that Gradient calls when a backward pass begins, with true, and
// when it has ended. What Gradient does otherwise is the forward pass and the loss.
func (t *Trainer) WatchBackward(watch func(running bool)) { t.exec.run.Back.Watch = watch }

// WatchProgress sets a function that the trainer calls before each layer, in training and evaluation,
// with a rough fraction of the batch's work that is done. If it returns an error, the remaining
// layers are skipped, and the computation fails with that error. Commit calls it too, with 1, before
// muon orthogonalizes a large matrix. Resize removes the function.
func (t *Trainer) WatchProgress(watch func(done float64) error) {
	t.exec.run.Back.Progress, t.opt.Progress = watch, watch
}

// Replicas returns the replicas of the trainer, or nil if the job has no local steps.
func (t *Trainer) Replicas() *Replicas { return t.replicas }
