package nn

import (
	"crypto/sha256"
	"errors"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/engine/graph"
	"github.com/lockstep-ml/lockstep/internal/engine/training"
)

// Init resets the trainer to the start of training. Parameters that were given to Plan.StartFrom get those values. The
// initial values of the others depend only on the seed and on the parameter's position in the model.
func (t *Trainer) Init() {
	t.params.Init(t.exec.run.Eng)
	_ = t.refreshDerived(t.outliers) // This cannot fail, because NewTrainer has already read any files.
	t.frozen.initial = true
	t.opt.Reset()
	t.grad.Reset()
	t.monitor.Reset()
	t.epoch.Reset()
	if t.replicas != nil {
		t.replicas.forget()
	}
	if t.stats.Brief != nil {
		t.stats.Brief.Forget()
	}
}

// refreshDerived rebuilds everything that is derived from the frozen parameters: the feature cache, and their int8 and
// packed forms. It must be called whenever the frozen parameters or the outlier channels may have changed.
func (t *Trainer) refreshDerived(channels graph.Channels) error {
	t.exec.run.Cache.Clear()
	t.params.SetChannels(channels)
	err := t.params.Quantize(t.exec.run.Eng)
	t.params.PackFrozen(t.exec.run.Eng)
	t.frozen.initial = false
	for _, variant := range []*graph.Store{t.opt.EMA, t.monitor.Best} {
		if variant != nil {
			variant.UseFrozen(t.params)
		}
	}
	return err
}

// load copies a set of tensors into the trainer's own tensors, which must include the frozen parameters. It then
// rebuilds the data that are derived from the frozen parameters, such as their int8 form.
func (t *Trainer) load(to, from []Tensor) error {
	channels, err := t.plan.g.Precision().ReadChannels(from)
	if err != nil {
		return err
	}
	if err := t.params.Load(to, from); err != nil {
		return err
	}
	return t.refreshDerived(channels)
}

// model returns the parameters that count as the result of training. In order of preference, these are a
// temperature-scaled copy, the parameters with the best evaluation, the moving average, or the trained parameters.
func (t *Trainer) model() *graph.Store {
	if t.scaled != nil {
		return t.scaled
	}
	if best := t.monitor.Restored(); best != nil {
		return best
	}
	return t.opt.Model()
}

// ParamTensors returns the tensors of a model file: the parameters and buffers in the order of the model, with names
// such as "0.weight". If the job keeps a moving average of the parameters, it returns that average. If the job restores
// the best parameters, it returns those with the best evaluation so far. Weights that were given with a Stream are
// returned with that Stream.
func (t *Trainer) ParamTensors() []Tensor { return t.model().Tensors() }

// SetParams copies the tensors of a model file into the parameters. Their names and shapes must be exactly those of
// ParamTensors, or SetParams returns an error and changes nothing.
//
// Only the OutlierTensor is optional. If it is missing, the trainer keeps its outlier channels. A trainer without
// outlier channels ignores it.
func (t *Trainer) SetParams(from []Tensor) error {
	err := t.load(t.params.Tensors(), t.params.MatchOutliers(from))
	if err == nil {
		t.opt.RestartAverage()
	}
	return err
}

// State returns everything that determines how training continues: the parameters, the optimizer state, the gradient
// exponents, the number of updates, and the state of early stopping and of the plateau schedule.
//
// The tensors are views, so writing to them changes the state. After the next step, call State again before you write.
// Frozen parameters from Plan.StartFrom belong to the plan, and must not be written. The OutlierTensor is a copy.
func (t *Trainer) State() []Tensor { return t.state(true) }

// Checkpoint is like State, but replaces the frozen parameters by their hash, the tensor "frozen.sha256". That is
// enough because they have the plan's initial values, which every trainer can restore. If they were loaded by SetParams
// or from a State instead, they are included as float32.
//
// In the middle of an epoch, an additional tensor holds a copy of the statistics for EpochResult.
func (t *Trainer) Checkpoint() []Tensor {
	if !t.frozen.initial || t.plan.g.Trained == t.plan.g.Size {
		all := t.State()
		for i := range all {
			all[i] = all[i].Widen()
		}
		return append(all, t.epoch.Tensors()...)
	}
	frozen := Tensor{Name: frozenName, Shape: []int{sha256.Size / 4}, I32: t.initialHash()}
	return append(append(t.state(false), frozen), t.epoch.Tensors()...)
}

func (t *Trainer) state(frozen bool) []Tensor {
	all := slices.Concat(t.params.Named("", frozen), t.params.OutlierTensors(), t.opt.AverageTensors(frozen))
	if t.replicas != nil {
		all = append(all, t.replicas.tensors()...)
	}
	if !t.plan.g.Local.Restart {
		all = append(all, t.opt.SlotTensors()...)
	}
	all = append(all, Tensor{Name: "optimizer.updates", Shape: []int{1}, I32: t.opt.Updates})
	if e := t.grad.Exponents; len(e) > 0 {
		all = append(all, Tensor{Name: "exponents", Shape: []int{len(e)}, I32: e})
	}
	if s := t.grad.Prefix; s != nil {
		all = append(all, Tensor{Name: "prefix.exponents", Shape: []int{len(s.Exponents)}, I32: s.Exponents})
	}
	if b := t.stats.Brief; b != nil {
		all = append(all, Tensor{Name: training.ExponentsName, Shape: []int{len(b.Exponents)}, I32: b.Exponents})
	}
	return append(all, t.monitor.Tensors(frozen)...)
}

// RestoreBuffers returns views of the state, so that a checkpoint can be read directly into them and passed to SetState
// without a second copy in memory. The state is undefined from this call until SetState has succeeded.
func (t *Trainer) RestoreBuffers() []Tensor {
	// If the frozen parameters must be reset, call Init now. Otherwise SetState would call Init later, and overwrite
	// the checkpoint that the caller has read into the returned tensors.
	if !t.frozen.initial {
		t.Init()
	}
	return t.state(false)
}

// ForgetStart frees the initial values that Plan.StartFrom gave to the trained parameters and their optimizer state,
// and reports whether there were any. Afterwards Init initializes these parameters from the seed. This affects all
// trainers of the plan, so none of them may be in use during the call.
func (t *Trainer) ForgetStart() bool {
	before := len(t.plan.g.Start)
	for _, p := range t.plan.g.Params {
		if p.Factor > 0 {
			delete(t.plan.g.Start, p.FullName)
		}
	}
	hadSlots := t.plan.g.ForgetSlots()
	return hadSlots || len(t.plan.g.Start) < before
}

// SetState restores the result of State or Checkpoint from a trainer of the same plan. The names and shapes must match
// exactly, or SetState returns an error and changes nothing.
func (t *Trainer) SetState(from []Tensor) error {
	epoch, rest := training.NewEpochStats(t.plan.g), make([]Tensor, 0, len(from))
	for _, f := range from {
		switch {
		case f.Name == training.EpochName:
			if err := epoch.Decode(f.I32); err != nil {
				return err
			}
		case f.Name == training.ExponentsName && t.stats.Brief != nil:
			rest = append(rest, t.stats.Brief.Upgrade(t.plan.g, f))
		default:
			rest = append(rest, f)
		}
	}
	err := t.setState(t.migrate(rest))
	if err == nil {
		t.epoch = epoch
	}
	return err
}

// setState loads a training state. The state either includes the frozen parameters, or only a hash of them. A hash must
// match the frozen parameters of this trainer's plan.
func (t *Trainer) setState(from []Tensor) error {
	i := slices.IndexFunc(from, func(f Tensor) bool { return f.Name == frozenName })
	if i < 0 {
		return t.load(t.State(), from)
	}
	to, rest := t.state(false), slices.Delete(slices.Clone(from), i, i+1)
	if _, err := graph.MatchTensors(to, rest); err != nil {
		return err
	}
	if !slices.Equal(from[i].I32, t.initialHash()) && !slices.Equal(from[i].I32, t.legacyHash()) {
		return errors.New("nn: the checkpoint was trained with different frozen weights than this job has; restore the weights that the job started from")
	}
	channels, err := t.plan.g.Precision().ReadChannels(rest)
	if err != nil {
		return err
	}

	if !t.frozen.initial {
		t.Init()
	}
	// The checkpoint's outlier channels can differ from this trainer's, if this trainer was created after ForgetStart,
	// or if SetParams was called on the trainer that saved the checkpoint.
	if t.params.SetChannels(channels) {
		if err := t.refreshDerived(channels); err != nil {
			return err
		}
		t.frozen.initial = true
	}
	return t.params.Load(to, rest)
}

// EpochResult returns the Loss, Metrics and Records of all steps that were committed since ResetEpoch. The metrics are
// computed over all of these records together, and are not an average of the steps' metrics. Each record was measured
// before the update of its step. The underlying statistics are part of the Checkpoint.
func (t *Trainer) EpochResult() Outcome {
	e := t.epoch
	metrics := make([]float64, len(t.stats.Metrics))
	loss := t.plan.g.Results(metrics, e.Total, func(i int) float64 { return e.Summaries[i].Value() })
	return Outcome{Loss: loss, Metrics: metrics, Records: int(e.Total[0])}
}

// ResetEpoch clears the statistics of EpochResult, to begin a new epoch.
func (t *Trainer) ResetEpoch() { t.epoch.Reset() }
