package nn

import "github.com/lockstep-ml/lockstep/pkg/tensor"

// scale multiplies every channel by a trained number and optionally adds another:
//
//	x, y, dx, dy  (B, outer, C, plane)      weight, bias  (C)
type scale struct {
	outer, channels, plane int
	bias                   bool
}

func scaleKind() LayerKind {
	return LayerKind{
		Entry: Entry{Name: "scale", Class: classLayer, Shapes: sameShape, Summary: "multiplies every channel by a learned scale",
			Fields: []Field{
				number("initial", 1, "initial scale; ConvNeXt uses 1e-6").short(),
				boolean("bias", false, "also adds a learned bias to every channel, initially 0"),
				integer("axis", 0, "axis of a record that holds the channels; -1 is the last").min(-1).max(7),
			}},
		Fit: fitScale,
	}
}

func fitScale(s *Site) Fitted {
	in, ok := s.one("scale")
	if !ok {
		return Fitted{}
	}
	axis := s.axis("scale", len(in))
	if axis < 0 || axis >= len(in) {
		s.Fail("axis", "the input %s has no axis %d", shapeString(in), axis)
		return Fitted{}
	}
	c := in[axis : axis+1]
	l := scale{outer: size(in[:axis]), channels: c[0], plane: size(in[axis+1:]), bias: s.Bool("bias")}
	params := []Param{{Name: "weight", Shape: c, Init: Init{Kind: "constant", Value: s.Float("initial")}}}
	if l.bias {
		params = append(params, Param{Name: "bias", Shape: c, Init: Init{Kind: "zeros"}})
	}
	f := Fitted{Layer: l, Out: in, Params: params, Work: l.channels} // -bias or 0
	if l.plane > 1 {
		f.Scratch = 2*l.outer*l.channels + l.outer // sums of planes, means of 0
	}
	return f
}

func (l scale) shape(p *Pass) tensor.Channels {
	return tensor.Channels{Rows: p.Rows() * l.outer, Count: l.channels, Plane: l.plane}
}

func (l scale) Forward(p *Pass) {
	shift := p.Work()
	clear(shift)
	if l.bias {
		for c, b := range p.Param(1) {
			shift[c] = -b
		}
	}
	p.Engine().ChannelAffine(p.Y(), p.X(0), p.Param(0), shift, l.shape(p))
}

func (l scale) Backward(p *Pass) {
	at, db := p.LaneRows(l.outer), p.DY()
	if l.plane == 1 {
		p.Engine().ColDotLanes(p.Grad(0), p.DY(), p.X(0), l.channels, at)
	} else {
		n := p.Rows() * l.outer * l.channels
		dw, zeros := p.Scratch()[:n], p.Scratch()[2*n:]
		db = p.Scratch()[n : 2*n]
		clear(zeros)
		p.Engine().PlaneDots(db, dw, p.DY(), p.X(0), zeros, l.plane, l.channels)
		p.Engine().ColSumLanes(p.Grad(0), dw, l.channels, at)
	}
	if l.bias {
		p.Engine().ColSumLanes(p.Grad(1), db, l.channels, at)
	}
	if dx := p.DX(0); dx != nil {
		clear(p.Work())
		p.Engine().ChannelAffine(dx, p.DY(), p.Param(0), p.Work(), l.shape(p))
	}
}

func (scale) keepsDY() bool { return true }
