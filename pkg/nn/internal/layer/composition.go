package layer

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/autodiff"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/schema"
)

// composition is a layer that is made of primitive operations, which give it its backward pass and
// its ONNX export. Pass.Scratch holds the gradients of its parameters for each record.
type composition struct {
	program  *autodiff.Program
	saved    Saved
	detached bool // no input gets a gradient
	last     bool // channels-last
}

// operands returns the inputs of the layer in a new graph.
func (s *Site) operands() []autodiff.Value {
	g, in := autodiff.NewGraph(), make([]autodiff.Value, len(s.In))
	for i, v := range s.In {
		in[i] = g.Input(v.Shape...)
	}
	return in
}

// operand is operands for a layer with one input.
func (s *Site) operand() autodiff.Value { return s.operands()[0] }

// compose returns the layer that computes y. params are in the order in which the graph declares them.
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

// Program returns the operations of the layer.
func (l composition) Program() *autodiff.Program { return l.program }

func (l composition) Apply(x []autodiff.Value) autodiff.Value { return l.program.Apply(x...) }

func (l composition) ChannelsLast() Layer {
	if l.last = true; !l.program.AnyLayout() {
		return nil
	}
	return l
}

// bind returns the frame of the pass, without gradients.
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
		if f.DX = append(f.DX, p.DX(i)); p.adds(i) {
			f.DX[i] = nil
		}
	}
	at := 0
	for j, w := range f.W {
		if f.DW = append(f.DW, nil); p.Training() {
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

// Adds is true if there is nothing to add.
func (l composition) Adds() bool { return l.detached }

// Recomputes is true for a single cheap operation whose inputs are saved anyway.
func (l composition) Recomputes(bool) bool {
	return l.saved&SavesX != 0 && l.saved&SavesY == 0 && l.program.Work() == 0 && l.program.MACs() == 0
}

func (l composition) Recompute(p *Pass) { l.Forward(p) }

// maxBroadcast bounds the elements per record of an operation that makes more than it reads.
const maxBroadcast = 1 << 30

// broadcasts checks that operands can be combined element by element.
func (s *Site) broadcasts(kind string, x ...autodiff.Value) bool {
	shape, ok := autodiff.Broadcast(x...)
	if !ok {
		s.Fail("from", "%s needs inputs of the same shape, or shapes that differ only by axes of length 1, counted from the last; they are %s", kind, shapesString(x))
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

// along checks that the layer has one input of numbers with the axis that its field names.
func (s *Site) along(kind string) (x autodiff.Value, axis int, ok bool) {
	in, ok := s.one(kind)
	if axis = s.axis(kind, len(in)); ok && (axis < 0 || axis >= len(in)) {
		s.Fail("axis", "the input %s has no axis %d", shapes.String(in), axis)
		ok = false
	}
	return s.operand(), axis, ok
}

// axisField returns the field that along reads.
func axisField(def int, purpose string) schema.Field {
	return schema.Integer("axis", def, "axis of a record "+purpose+"; -1 is the last").AtLeast(-1).AtMost(7)
}

// onAxis returns the shape of a rank in which only one axis is longer than 1.
func onAxis(rank, axis, length int) []int {
	shape := slices.Repeat([]int{1}, rank)
	shape[axis] = length
	return shape
}
