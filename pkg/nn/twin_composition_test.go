package nn

import (
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/autodiff"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// composition computes a layer of primitives record by record.
func (l *layer64) composition(p *autodiff.Program) {
	for r := range l.b.Len() {
		var in [][]float64
		for _, x := range l.x {
			n := len(x) / l.b.Len()
			in = append(in, x[r*n:][:n])
		}
		copy(l.y[r*shapes.Size(p.Shape):], l.program(p, in, l.p))
	}
}

// program computes one record from the definitions of the primitives.
func (t *twin) program(p *autodiff.Program, in, params [][]float64) []float64 {
	values := make([][]float64, len(p.Steps))
	for i, s := range p.Steps {
		switch s.Op {
		case autodiff.OpInput:
			values[i] = in[s.Ints[0]]
		case autodiff.OpParameter:
			values[i] = params[s.Ints[0]]
		case autodiff.OpConstant:
			values[i] = doubles(s.Numbers)
		default:
			values[i] = make([]float64, shapes.Size(s.Shape))
			for at := range values[i] {
				values[i][at] = step64{s, values}.element(unravel(at, s.Shape))
			}
		}
		if s.Op == autodiff.OpStopGradient {
			values[i] = t.stopped(values[i])
		}
	}
	return values[len(values)-1]
}

// stopped returns what a stop_gradient got in the first computation of the loss, so that differences
// do not see through it.
func (t *twin) stopped(x []float64) []float64 {
	if t.nextStop++; t.nextStop > len(t.stops) {
		t.stops = append(t.stops, x)
	}
	return t.stops[t.nextStop-1]
}

func unravel(at int, shape []int) []int {
	index := make([]int, len(shape))
	for i, d := range slices.Backward(shape) {
		index[i], at = at%d, at/d
	}
	return index
}

type step64 struct {
	autodiff.Step
	values [][]float64
}

// x returns an element of input j, which is repeated along axes of length 1.
func (s step64) x(j int, index []int) float64 {
	at := 0
	for axis, d := range s.In[j].Shape {
		at = at*d + index[len(index)-len(s.In[j].Shape)+axis]%d
	}
	return s.values[s.In[j].Step][at]
}

// line returns the elements of input j along an axis.
func (s step64) line(j int, index []int, axis int) (x []float64) {
	index = slices.Clone(index)
	for index[axis] = range s.In[j].Shape[axis] {
		x = append(x, s.x(j, index))
	}
	return x
}

func (s step64) element(index []int) float64 {
	last := len(index) - 1
	switch s.Op {
	case "ReduceSum":
		x := s.line(0, index, s.Ints[0])
		return dot64(x, slices.Repeat([]float64{1}, len(x)))
	case "ReduceMax":
		return slices.Max(s.line(0, index, last))
	case "ReduceLogSumExp":
		return logSumExp(s.line(0, index, last))
	case "Softmax":
		return math.Exp(s.x(0, index) - logSumExp(s.line(0, index, last)))
	case "MatMul":
		return dot64(s.line(0, index, last), s.line(1, index, last-1))
	case autodiff.OpGather:
		for i, x := range s.line(1, index, last) {
			if float64(i) == s.x(0, index) {
				return x
			}
		}
		return 0
	case "Slice":
		return s.line(0, index, s.Ints[0])[s.Ints[1]+index[s.Ints[0]]]
	case "Pad":
		return slices.Concat(make([]float64, s.Ints[1]), s.line(0, index, s.Ints[0]), make([]float64, s.Ints[2]))[index[s.Ints[0]]]
	case "Concat":
		var all []float64
		for j := range s.In {
			all = append(all, s.line(j, index, s.Ints[0])...)
		}
		return all[index[s.Ints[0]]]
	case "Transpose":
		from := make([]int, len(index))
		for i, axis := range s.Ints {
			from[axis] = index[i]
		}
		return s.x(0, from)
	case "Where":
		if s.x(0, index) != 0 {
			return s.x(1, index)
		}
		return s.x(2, index)
	}
	return s.elementwise(s.x(0, index), s.x(len(s.In)-1, index))
}

func (s step64) elementwise(a, b float64) float64 {
	switch s.Op {
	case autodiff.OpBroadcast, autodiff.OpStopGradient, "Expand", "Identity":
		return a
	case autodiff.OpActivation:
		return act64(activation{act: tensor.Act(s.Ints[0]), slope: s.Numbers[0]}, a)
	case "Add":
		return a + b
	case "Sub":
		return a - b
	case "Mul":
		return a * b
	case "Div":
		return a / b
	case "Max":
		return max(a, b)
	case "Min":
		return min(a, b)
	case "Greater", "Equal":
		if s.Op == "Greater" && a > b || s.Op == "Equal" && a == b {
			return 1
		}
		return 0
	case "Exp", "Log", "Sqrt", "Abs", "Sin", "Cos", "Erf", "Floor":
		return map[string]func(float64) float64{"Exp": math.Exp, "Log": math.Log, "Sqrt": math.Sqrt, "Abs": math.Abs,
			"Sin": math.Sin, "Cos": math.Cos, "Erf": math.Erf, "Floor": math.Floor}[s.Op](a)
	case "Pow":
		return math.Pow(a, float64(s.Numbers[0]))
	case "Clip":
		return min(max(a, float64(s.Numbers[0])), float64(s.Numbers[1]))
	}
	panic("no twin of " + s.Op)
}
