package layer

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/autodiff"
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
)

// composition is a layer that is built from primitive operations. Its backward pass and its ONNX export are derived
// from those operations. In the backward pass, Pass.Scratch holds the parameter gradients of each record.
type composition struct {
	program  *autodiff.Program
	saved    Saved
	detached bool // detached means that no gradient flows to any input.
	last     bool // last means that the tensors are in channels-last layout.
}

// operands starts a new autodiff graph and returns one graph value for each input of the layer.
func (s *Site) operands() []autodiff.Value {
	g, in := autodiff.NewGraph(), make([]autodiff.Value, len(s.In))
	for i, v := range s.In {
		in[i] = g.Input(v.Shape...)
	}
	return in
}

// operand starts a new autodiff graph and returns the graph value of the layer's first input.
func (s *Site) operand() autodiff.Value { return s.operands()[0] }

// compose compiles the autodiff graph that computes y into a layer. params must be in the order in which the graph
// declared its parameters.
func (s *Site) compose(y autodiff.Value, params ...Param) Fitted {
	l := composition{program: y.Compile(), detached: true}
	for i := range s.In {
		l.detached = l.detached && !l.program.Differentiable(i)
		if l.program.ReadsInput(i) {
			l.saved |= SavesInput(i)
		}
	}
	if l.program.ReadsOutput() {
		l.saved |= SavesY
	}
	f := Fitted{Layer: l, Out: y.Shape, Params: params, Work: l.program.Work(), MACs: l.program.MACs(), detached: l.detached, gradientScratch: true}
	for _, prm := range params {
		f.Scratch += prm.Size()
	}
	return f
}

// Program returns the compiled graph of primitive operations that the layer consists of.
func (l composition) Program() *autodiff.Program { return l.program }

func (l composition) Apply(x []autodiff.Value) autodiff.Value { return l.program.Apply(x...) }

func (l composition) ChannelsLast() Layer {
	l.last = true
	if !l.program.AnyLayout() {
		return nil
	}
	return l
}

// bind returns an autodiff frame that refers to the inputs, the parameters and the output of the pass. It does not set
// the gradients.
func (l composition) bind(p *Pass) *autodiff.Frame {
	f := p.v.NewFrame()
	f.Rows, f.Y, f.Last = p.Rows(), p.Y(), l.last
	for i := range p.Inputs() {
		f.X = append(f.X, p.X(i))
	}
	for j := range p.v.Node.Fitted.Params {
		f.W = append(f.W, p.Param(j))
	}
	return f
}

func (l composition) Forward(p *Pass) { l.program.Forward(l.bind(p)) }

func (l composition) Backward(p *Pass) {
	f := l.bind(p)
	f.DY = p.DY()
	for i := range p.Inputs() {
		f.DX = append(f.DX, p.DX(i))
		if p.adds(i) {
			f.DX[i] = nil
		}
	}
	at := 0
	for j, w := range f.W {
		f.DW = append(f.DW, nil)
		if p.Training() {
			f.DW[j], at = p.Scratch()[at:][:f.Rows*len(w)], at+f.Rows*len(w)
		}
	}
	l.program.Backward(f)
	for j, dw := range f.DW {
		if dw != nil {
			p.Engine().ColSumLanes(p.Grad(j), dw, len(f.W[j]), p.LaneRows(1))
		}
	}
}

func (l composition) Saves(bool) Saved { return l.saved }
func (composition) KeepsDY() bool      { return true }

// Adds implements [Adder]. A composition cannot add to an existing input gradient, so Adds returns true only if the
// layer passes no gradient to its inputs at all.
func (l composition) Adds() bool { return l.detached }

// Recomputes implements [Recomputer]. The output is recomputed only if the layer is a single cheap operation whose
// input is saved for Backward anyway.
func (l composition) Recomputes(bool) bool {
	return l.saved&SavesX != 0 && l.saved&SavesY == 0 && l.program.Work() == 0 && l.program.MACs() == 0
}

func (l composition) Recompute(p *Pass) { l.Forward(p) }

// maxBroadcast is the largest number of elements per record that an operation may produce if its output can be larger
// than its inputs, as in broadcasting.
const maxBroadcast = 1 << 30

// broadcasts reports whether the operands can be broadcast to a common shape of acceptable size. If not, it records an
// error.
func (s *Site) broadcasts(kind string, x ...autodiff.Value) bool {
	shape, ok := autodiff.Broadcast(x...)
	if !ok {
		s.Fail("from", "%s cannot broadcast its inputs, which have the shapes %s; counted from the last axis, their lengths must be equal or 1", kind, shapesString(x))
		return false
	}
	return s.fits(kind, shape, maxBroadcast)
}

func shapesString(x []autodiff.Value) string {
	text := shapes.String(x[0].Shape)
	for _, v := range x[1:] {
		text += " and " + shapes.String(v.Shape)
	}
	return text
}

// along prepares a layer that works along one axis. It checks that the layer has a single numeric input, and that the
// input has the axis given in the layer's "axis" field. It returns the input and that axis.
func (s *Site) along(kind string) (x autodiff.Value, axis int, ok bool) {
	in, ok := s.one(kind)
	axis = s.axis(kind, len(in))
	if ok && (axis < 0 || axis >= len(in)) {
		s.Fail("axis", "the input of shape %s has no axis %d", shapes.String(in), axis)
		ok = false
	}
	return s.operand(), axis, ok
}

// axisField returns the schema of the "axis" field, which Site.along reads.
func axisField(def int, purpose string) schema.Field {
	return schema.Integer("axis", def, "axis of a record "+purpose+"; -1 is the last").AtLeast(-1).AtMost(7)
}

// onAxis returns a shape in which one axis has the given length, and all other axes have length 1. The first argument
// is the number of axes.
func onAxis(rank, axis, length int) []int {
	shape := slices.Repeat([]int{1}, rank)
	shape[axis] = length
	return shape
}
