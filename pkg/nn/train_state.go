package nn

import (
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/philox"
)

// Tensor is a named view of a part of a trainer's state. Exactly one of its slices is
// set.
type Tensor struct {
	Name  string
	Shape []int
	F32   []float32
	I32   []int32
}

// ParamTensors returns the content of a model file: the parameters and buffers in the
// order of the model, named "0.weight" and so on. If the job has a running mean of the
// parameters, it returns that; if it restores the best parameters, those with the best
// evaluation so far.
func (t *Trainer) ParamTensors() []Tensor {
	if t.best != nil && t.stopping[watchSeen] > 0 {
		return t.model(t.best[:len(t.w)], t.best[len(t.w):])
	}
	return t.model(t.final(), t.buffers)
}

// model returns the tensors of a model file with parameters w and buffers values.
func (t *Trainer) model(w, values []float32) []Tensor {
	var all []Tensor
	t.plan.eachTensor(func(p *planParam) { all = append(all, p.view("", w)) }, func(b *planBuffer) {
		all = append(all, Tensor{Name: b.name, Shape: slices.Clone(b.Shape), F32: values[b.offset:][:size(b.Shape)]})
	})
	return all
}

// State returns everything that decides how training continues: parameters, optimiser
// slots, exponents, the number of updates, and the consequences of evaluations. The
// tensors are views: writing to them changes the state.
func (t *Trainer) State() []Tensor {
	all := t.model(t.w, t.buffers)
	if t.ema != nil {
		for _, p := range t.plan.params {
			all = append(all, p.view("mean.", t.ema))
		}
	}
	if t.replicas != nil {
		all = append(all, t.replicas.tensors()...)
	} else {
		all = append(all, t.slotTensors()...)
	}
	all = append(all, Tensor{Name: "optimizer.updates", Shape: []int{1}, I32: t.updates})
	if len(t.exponents) > 0 {
		all = append(all, Tensor{Name: "exponents", Shape: []int{len(t.exponents)}, I32: t.exponents})
	}
	if t.brief != nil {
		all = append(all, Tensor{Name: "statistics.exponents", Shape: []int{len(t.brief.exponents)}, I32: t.brief.exponents})
	}
	return append(all, t.watchTensors()...)
}

// slotTensors returns what the optimisers keep.
func (t *Trainer) slotTensors() (all []Tensor) {
	for n, net := range t.plan.nets {
		for i, name := range net.opt.slots() {
			for _, p := range t.plan.params {
				if p.factor > 0 && t.plan.nodes[p.node].net == n {
					p.offset -= net.begin
					all = append(all, p.view("optimizer."+name+".", t.slots[n][i]))
				}
			}
		}
	}
	return all
}

// view returns the parameter in a flat buffer.
func (p planParam) view(prefix string, flat []float32) Tensor {
	return Tensor{Name: prefix + p.name, Shape: slices.Clone(p.Shape), F32: flat[p.offset:][:p.Size()]}
}

// SetState copies the State of another trainer of the same plan, or of a checkpoint. The
// names and shapes must be exactly those of State; otherwise nothing changes.
func (t *Trainer) SetState(from []Tensor) error {
	t.forgetFeatures()
	return setTensors(t.State(), from)
}

// SetParams copies the tensors of a model file into the parameters. The names and shapes
// must be exactly those of ParamTensors; otherwise nothing changes.
func (t *Trainer) SetParams(from []Tensor) error {
	t.forgetFeatures()
	err := setTensors(t.model(t.w, t.buffers), from)
	if err == nil {
		copy(t.ema, t.w)
	}
	return err
}

func setTensors(to, from []Tensor) error {
	byName := make(map[string]Tensor, len(from))
	for _, f := range from {
		byName[f.Name] = f
	}
	for _, w := range to {
		f, ok := byName[w.Name]
		switch {
		case !ok:
			return fmt.Errorf("nn: tensor %q is missing", w.Name)
		case !slices.Equal(f.Shape, w.Shape) || len(f.F32) != len(w.F32) || len(f.I32) != len(w.I32):
			return fmt.Errorf("nn: tensor %q has shape %s; the network needs %s", w.Name, shapeString(f.Shape), shapeString(w.Shape))
		}
		delete(byName, w.Name)
	}
	for name := range byName {
		return fmt.Errorf("nn: tensor %q does not belong to this network", name)
	}
	for _, w := range to {
		i := slices.IndexFunc(from, func(f Tensor) bool { return f.Name == w.Name })
		copy(w.F32, from[i].F32)
		copy(w.I32, from[i].I32)
	}
	return nil
}

// Init resets all training and sets the initial values of the parameters. They come from
// the tensors of Plan.StartFrom; the others depend only on the seed and the parameter's
// place in the model.
func (t *Trainer) Init() {
	t.forgetFeatures()
	for i, p := range t.plan.params {
		w := t.w[p.offset:][:p.Size()]
		p.Init.fill(t.eng, w, p.Shape, philox.New(t.plan.spec.Seed, philox.Init+philox.Purpose(i), 0, 0, 0))
		copy(w, t.plan.start[p.name])
	}
	copy(t.ema, t.w)
	for i, b := range t.plan.buffers {
		t.eng.Fill(t.buffer(i), b.Value)
		copy(t.buffer(i), t.plan.start[b.name])
	}
	for _, slots := range t.slots {
		for _, s := range slots {
			clear(s)
		}
	}
	if t.replicas != nil {
		t.replicas.forget()
	}
	t.updates[0] = 0
	clear(t.slowing)
	clear(t.stopping)
	clear(t.best)
	for i := range t.exponents {
		t.exponents[i] = lowestExponent
	}
	if t.brief != nil {
		t.brief.forget()
	}
}
