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
	length   int       // see SetLength

	calibration *calibration // nil unless the moving average has running statistics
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
	if err := t.params.Quantize(eng); err != nil {
		return nil, err
	}
	t.opt, t.monitor = training.NewOptimizer(eng, t.params, mem), training.NewMonitor(t.params, mem)
	if err := t.allocate(mem, maxRows, maxLanes); err != nil {
		return nil, err
	}
	return t, nil
}

// Resize makes the trainer one for other batches, as NewTrainer would, without a second copy of its state.
// The feature cache, Buckets, Replicas and the functions that were set do not carry over. It releases the
// engine: see tensor.Engine.Release. After an error the trainer cannot be used.
func (t *Trainer) Resize(maxRows, maxLanes int) error {
	state := t.state(false)
	t.exec, t.grad, t.eval, t.calibration, t.replicas = nil, nil, nil, nil, nil
	t.opt.Progress = nil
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
func (t *Trainer) SetLength(steps int) { t.length = steps }

// rateFactor returns the factor of the learning rate for an update, counted from 0.
func (t *Trainer) rateFactor(update int) float64 {
	return t.plan.g.Sched.Factor(update, cmp.Or(t.length, t.plan.g.Spec.Total()))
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

// Outcome is the result of a commit.
type Outcome struct {
	// Repeat means that only the exponents have changed: compute the gradient of the same batch
	// again. Unless Probe is set, a gradient was too large for its exponent.
	Repeat bool
	// Probe means that only a few records were computed: see Trainer.Probing.
	Probe bool
	// LocalRepeats is the largest number of steps that a lane has repeated in a round of local steps.
	LocalRepeats int
	// Loss is the mean over the records of all lanes. Metrics are in the order of
	// Plan.MetricNames and are valid until the next call. Both were measured before the
	// update. An undefined metric is NaN.
	Loss    float64
	Metrics []float64
	// LR is the learning rate of the model's update.
	LR float64
	// GradientNorm is the norm of the model's mean gradient before clipping. It is measured in
	// every 8th step, and 0 in the others.
	GradientNorm float64
	// Records is the number of records in all lanes of the batch.
	Records int
}

// Commit updates the parameters from Buckets and Stats, which must by now hold the sums
// over all ranks. Given the same sums, every rank does exactly the same. If it returns an
// error or asks to repeat the step, the parameters are unchanged. A trainer with local steps
// returns an error: its Replicas train it.
func (t *Trainer) Commit() (Outcome, error) {
	if t.replicas != nil {
		return Outcome{}, errors.New("nn: the job has local_steps, which Trainer.Commit would ignore; " +
			"train it with lockstep.Train or through Trainer.Replicas, or remove local_steps")
	}
	return t.commit()
}

// commit is Commit, also for the step of one replica.
func (t *Trainer) commit() (Outcome, error) {
	if o, err := t.settle(); err != nil || o.Repeat {
		return o, err
	}
	return t.update()
}

// settle completes the sums of a step and its statistics, unless the step must be repeated.
func (t *Trainer) settle() (Outcome, error) {
	if t.Probing() {
		return t.commitProbe(), nil
	}
	p, s := t.plan, t.stats
	late := s.Brief != nil && s.Brief.Read(s.Words, p.g.Spec.Lanes)
	if err := s.CheckFinite(); err != nil {
		return Outcome{Repeat: late}, err
	}
	if t.grad.Overflowed(s) || late {
		return Outcome{Repeat: true}, nil
	}
	if t.grad.Quantizer != nil {
		t.grad.Quantizer.Finish()
	}
	s.Combine(s.Words, p.g.Layout.Words)
	return Outcome{}, nil
}

// update changes the state by a settled step.
func (t *Trainer) update() (Outcome, error) {
	p, s := t.plan, t.stats
	factor := t.rateFactor(int(t.opt.Updates[0])) * t.monitor.Slowdown()
	norm, err := t.opt.Step(t.grad, s, factor)
	if err != nil {
		return Outcome{}, err
	}
	t.layers.Run(0)
	if t.calibration != nil {
		t.calibration.commit(int(t.opt.Updates[0]))
	}
	t.grad.Follow(s, t.opt)
	if s.Brief != nil {
		s.Brief.Follow(p.g.Spec.Lanes, int(t.opt.Updates[0]))
	}
	s.TakeRanked(func(lane int) []int32 { return s.LaneWords(lane)[p.g.Layout.Ranked:] })
	if t.replicas == nil { // otherwise Replicas.Commit adds the whole round
		t.epoch.Add(&s.Accumulator)
	}
	loss, metrics := s.Results()
	return Outcome{Loss: loss, Metrics: metrics, LR: p.g.Nets[0].Training.LR * factor, GradientNorm: norm, Records: int(s.Total[0])}, nil
}

// Replicas returns the replicas of the trainer, or nil if the job has no local steps.
func (t *Trainer) Replicas() *Replicas { return t.replicas }
