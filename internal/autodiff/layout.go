package autodiff

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
)

// AnyLayout reports whether the program can also run on channels-last images, which a caller selects with Frame.Last.
// The program may then contain only concatenations along the channel axis, multiplications by a per-channel factor, and
// the common elementwise operations that are listed below.
func (p *Program) AnyLayout() bool {
	for _, s := range p.Steps {
		switch s.Op {
		case OpInput, OpParameter, OpConstant:
			if s.Op != OpInput && !OneLayout(s.Shape) {
				return false
			}
		case OpBroadcast:
			if from := p.Steps[s.In[0].Step]; from.Op != OpConstant || len(from.Numbers) > 1 {
				return false
			}
		case "Identity", OpStopGradient, OpActivation, "Add", "Sub", "Mul", "Div", "Max", "Min", "Clip", "Concat":
			if s.Op == "Concat" && s.Ints[0] != 0 || slices.ContainsFunc(s.In, func(v Value) bool { return !p.keepsChannelAxis(s, v) }) {
				return false
			}
		default:
			return false
		}
	}
	return slices.Equal(p.Shape, p.Steps[len(p.Steps)-1].Shape)
}

// keepsChannelAxis reports whether an operand of a step still has its channels on axis 0. A reshape between the two
// steps could have moved the channels to another axis.
func (p *Program) keepsChannelAxis(s Step, v Value) bool {
	if from := p.Steps[v.Step].Shape; !slices.Equal(from, v.Shape) && !(OneLayout(from) && OneLayout(v.Shape)) {
		return false
	}
	return s.Op == "Concat" || slices.Equal(v.Shape, s.Shape) || v.Size() == 1 || v.Size() == v.Shape[0] && v.Shape[0] == s.Shape[0]
}

// OneLayout reports whether a value of this shape has the same memory layout channels-first and channels-last, that is,
// with axis 0 stored first or last.
func OneLayout(shape []int) bool {
	return len(shape) == 0 || shape[0] == 1 || shape[0] == shapes.Size(shape)
}
