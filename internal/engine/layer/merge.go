package layer

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/autodiff"
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Add computes y = act(x0 + x1 + …), in the order of the inputs.
type Add struct{ Act Activation }

func addKind() LayerKind {
	return LayerKind{
		Entry: schema.Entry{Name: "add", Class: schema.ClassLayer, Shapes: "(…), (…), … -> (…)", Summary: "adds inputs of the same shape, which you list as in `from: [a, b]`",
			Fields: []schema.Field{valueField(), schema.Boolean("broadcast", false, "broadcasts axes of length 1, so that two inputs may have different shapes")}},
		Fit: func(s *Site) Fitted {
			if s.Has("value") || s.Bool("broadcast") && (len(s.In) != 2 || !slices.Equal(s.In[0].Shape, s.In[1].Shape)) {
				return s.fitBinary("add", autodiff.Value.Add)
			}
			if !s.floats("add") {
				return Fitted{}
			}
			for _, v := range s.In[1:] {
				if !slices.Equal(v.Shape, s.In[0].Shape) {
					s.Fail("from", "add needs inputs of the same shape, but they are %s and %s. If this is a residual block, give it a shortcut whose layers produce the same shape as the block's layers",
						shapes.String(s.In[0].Shape), shapes.String(v.Shape))
					return Fitted{}
				}
			}
			if len(s.In) < 2 {
				s.Fail("from", "add needs at least two inputs, as in from: [a, b]")
			}
			return Fitted{Layer: Add{}, Out: s.In[0].Shape}
		},
	}
}

// Fuse implements Fuser.
func (l Add) Fuse(a Activation) Layer { l.Act = a; return l }

// ChannelsLast implements Follower. An elementwise sum works on channels-last images unchanged.
func (l Add) ChannelsLast() Layer { return l }

// Apply sums the inputs x in an autodiff graph, so that the layer can be used inside a custom loss.
func (Add) Apply(x []autodiff.Value) autodiff.Value {
	sum := x[0]
	for _, v := range x[1:] {
		sum = sum.Add(v)
	}
	return sum
}

// Forward implements Layer.
func (l Add) Forward(p *Pass) {
	p.Engine().Add(p.Y(), p.X(0), p.X(1))
	for i := 2; i < p.Inputs(); i++ {
		p.Engine().Add(p.Y(), p.Y(), p.X(i))
	}
	if l.Act.Act != tensor.ActNone {
		p.Engine().ActForward(p.Y(), p.Y(), l.Act.Act)
	}
}

// Backward implements Layer.
func (l Add) Backward(p *Pass) {
	l.Act.backwardInPlace(p, p.DY())
	for i := range p.Inputs() {
		p.addDY(i)
	}
}

// KeepsDY implements Keeper. Backward leaves the output gradient unchanged unless the layer has a fused activation.
func (l Add) KeepsDY() bool { return l.Act.Act == tensor.ActNone }

// Passes implements Passer. The gradient of every input may share its memory with the output gradient.
func (l Add) Passes(int) bool { return true }

// Adds implements Adder. Backward can add to existing input gradients instead of overwriting them.
func (l Add) Adds() bool { return true }

func concatKind() LayerKind {
	return LayerKind{
		Entry: schema.Entry{Name: "concat", Class: schema.ClassLayer, Shapes: "(…, n, …), (…, m, …), … -> (…, n + m + …, …)", Summary: "concatenates its inputs along one axis. " +
			"List them as in `from: [a, b]`",
			Fields: []schema.Field{axisField(0, "to join along").Nameless()}},
		Fit: fitConcat,
	}
}

func fitConcat(s *Site) Fitted {
	first := s.In[0].Shape
	axis := s.axis("concat", len(first))
	if !s.floats("concat") {
		return Fitted{}
	}
	if len(s.In) < 2 || axis < 0 || axis >= len(first) {
		if len(s.In) < 2 {
			s.Fail("", "concat has only one input, but it needs at least two inputs, as in from: [a, b]")
		} else {
			s.Fail("", "concat cannot join along axis %d, because its first input of shape %s has no such axis; axes are counted from 0", axis, shapes.String(first))
		}
		return Fitted{}
	}
	for _, v := range s.In {
		same := slices.Clone(v.Shape)
		if len(same) == len(first) {
			same[axis] = first[axis]
		}
		if !slices.Equal(same, first) {
			s.Fail("from", "concat joins along axis %d, so the other axes must be equal, but the inputs have the shapes %s and %s", axis, shapes.String(first), shapes.String(v.Shape))
			return Fitted{}
		}
	}
	return s.compose(autodiff.Concat(axis, s.operands()...))
}
