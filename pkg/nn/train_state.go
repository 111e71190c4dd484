package nn

import (
	"crypto/sha256"
	"errors"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/nn/internal/graph"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/training"
)

// Init resets all training and sets the initial values of the parameters. They come from
// the tensors of Plan.StartFrom; the others depend only on the seed and the parameter's
// place in the model.
func (t *Trainer) Init() {
	t.params.Init(t.exec.run.Eng)
	_ = t.loaded(t.outliers) // NewTrainer has read the files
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

// loaded must be called when frozen parameters or outlier channels may have changed.
func (t *Trainer) loaded(channels graph.Channels) error {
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

// load copies tensors into views that include the frozen parameters.
func (t *Trainer) load(to, from []Tensor) error {
	channels, err := t.plan.g.Precision().ReadChannels(from)
	if err != nil {
		return err
	}
	if err := t.params.Load(to, from); err != nil {
		return err
	}
	return t.loaded(channels)
}

// model returns the store of ParamTensors.
func (t *Trainer) model() *graph.Store {
	if t.scaled != nil {
		return t.scaled
	}
	if best := t.monitor.Restored(); best != nil {
		return best
	}
	return t.opt.Model()
}

// ParamTensors returns the content of a model file: the parameters and buffers in the
// order of the model, named "0.weight" and so on. If the job has a moving average of the
// parameters, it returns that; if it restores the best parameters, those with the best
// evaluation so far. Weights that came with a Stream still have it.
func (t *Trainer) ParamTensors() []Tensor { return t.model().Tensors() }

// SetParams copies the tensors of a model file into the parameters. The names and shapes
// must be exactly those of ParamTensors; otherwise nothing changes. Only the OutlierTensor is optional:
// without it the trainer keeps its channels, and a trainer without channels ignores it.
func (t *Trainer) SetParams(from []Tensor) error {
	err := t.load(t.params.Tensors(), t.params.MatchOutliers(from))
	if err == nil {
		t.opt.RestartAverage()
	}
	return err
}

// State returns everything that decides how training continues: parameters, optimizer
// state, exponents, the number of updates, and the consequences of evaluations. The
// tensors are views: writing to them changes the state. Those of frozen parameters from
// Plan.StartFrom belong to the plan and must not be written. The OutlierTensor is a copy.
func (t *Trainer) State() []Tensor { return t.state(true) }

// Checkpoint returns State without the frozen parameters. One tensor, "frozen.sha256", stands for
// them: they are the plan's initial values, which every trainer can restore. If they came from
// SetParams or from a State instead, they stay in the result, as float32. In the middle of an epoch, one more
// tensor holds a copy of the statistics of EpochResult.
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
	if b := t.stats.Brief; b != nil {
		all = append(all, Tensor{Name: training.ExponentsName, Shape: []int{len(b.Exponents)}, I32: b.Exponents})
	}
	return append(all, t.monitor.Tensors(frozen)...)
}

// RestoreBuffers returns views of the state into which a checkpoint can be read, so that SetState needs no
// second copy of it. The state is undefined from this call until SetState has succeeded.
func (t *Trainer) RestoreBuffers() []Tensor {
	if !t.frozen.initial { // otherwise SetState would do this, and overwrite them
		t.Init()
	}
	return t.state(false)
}

// ForgetStart frees the plan's initial values of the trained parameters and their optimizer, and reports whether it had
// any. Init then draws these parameters, in all trainers of the plan; none may be in use during the call.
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

// SetState copies the State or the Checkpoint of a trainer of the same plan. The names and
// shapes must be exactly those of either; otherwise nothing changes.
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

// setState copies the tensors of State, or those without the frozen parameters and their hash.
func (t *Trainer) setState(from []Tensor) error {
	i := slices.IndexFunc(from, func(f Tensor) bool { return f.Name == frozenName })
	if i < 0 {
		return t.load(t.State(), from)
	}
	to, rest := t.state(false), slices.Delete(slices.Clone(from), i, i+1)
	if _, err := graph.MatchTensors(to, rest); err != nil {
		return err
	}
	if !slices.Equal(from[i].I32, t.initialHash()) && !slices.Equal(from[i].I32, t.releasedHash()) {
		return errors.New("nn: the checkpoint was trained with other frozen weights; restore the weights that the job started from")
	}
	channels, err := t.plan.g.Precision().ReadChannels(rest)
	if err != nil {
		return err
	}

	if !t.frozen.initial {
		t.Init()
	}
	if t.params.SetChannels(channels) { // this trainer was made after ForgetStart, or the other had SetParams
		if err := t.loaded(channels); err != nil {
			return err
		}
		t.frozen.initial = true
	}
	return t.params.Load(to, rest)
}

// EpochResult returns Loss, Metrics and Records over all steps that were committed since
// ResetEpoch. They are computed from the statistics of all those records together, each measured
// before the update of its step. The statistics are part of the Checkpoint.
func (t *Trainer) EpochResult() Outcome {
	e := t.epoch
	metrics := make([]float64, len(t.stats.Metrics))
	loss := t.plan.g.Results(metrics, e.Total, func(i int) float64 { return e.Histograms[i].AUC() })
	return Outcome{Loss: loss, Metrics: metrics, Records: int(e.Total[0])}
}

// ResetEpoch starts the statistics of another epoch.
func (t *Trainer) ResetEpoch() { t.epoch.Reset() }
