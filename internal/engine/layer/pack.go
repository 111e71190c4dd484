package layer

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
)

// The layers in this file convert between padded sequences and packed sequences, which are stored one after another
// without padding. The layers between a pack and an unpack therefore spend no time on padding:
//
//	padded  (B, steps, width)      packed  (positions, width)

// packing holds the code that the pack and unpack layers share. The layer's first input gives the length of each
// record, and only that many leading positions are copied.
type packing struct{ steps, width int }

// pack copies each record's sequence from the padded buffer to the packed buffer, and omits the padding.
func (l packing) pack(p *Pass, packed, padded []float32) {
	for r := range p.Rows() {
		start, n := p.span(r)
		copy(packed[start*l.width:][:n*l.width], padded[r*l.steps*l.width:])
	}
}

// unpack copies each record's sequence from the packed buffer to the padded buffer, and fills the rest of each record
// with zeros.
func (l packing) unpack(p *Pass, padded, packed []float32) {
	for r := range p.Rows() {
		start, n := p.span(r)
		own := padded[r*l.steps*l.width:][:l.steps*l.width]
		clear(own[copy(own, packed[start*l.width:][:n*l.width]):])
	}
}

func (packing) Saves(bool) Saved { return SavesNothing }
func (packing) KeepsDY() bool    { return true }

type packLayer struct{ packing }

func packKind() LayerKind {
	return LayerKind{
		Entry: schema.Entry{Name: "pack", Class: schema.ClassLayer, Shapes: "length, (t, …) -> (up to t, …)",
			Summary: "removes the padding from a sequence, so that later layers skip it. It takes `from: [length, x]`, where `length` is an input that `data.lengths` lists"},
		Fit: func(s *Site) Fitted {
			if len(s.In) != 2 || !s.In[0].Variable || s.In[0].Tokens != 1 {
				s.Fail("from", "pack has the wrong inputs; it needs from: [length, x], where length is an input that is listed in data.lengths, and x is the padded sequence")
				return Fitted{}
			}
			x, steps := s.In[1], s.In[0].Shape[0]
			if x.Variable || x.Tokens > 0 || len(x.Shape) < 2 || x.Shape[0] != steps {
				s.Fail("from", "the second input of pack must be numbers (not tokens) with the fixed shape (%d, features), but it has "+
					"shape %s", steps, shapes.String(x.Shape))
				return Fitted{}
			}
			return Fitted{Layer: packLayer{packing{steps, shapes.Size(x.Shape[1:])}}, Out: slices.Clone(x.Shape), Sequence: KeepsLength}
		},
	}
}

func (l packLayer) Forward(p *Pass) { l.pack(p, p.Y(), p.X(1)) }

func (l packLayer) Backward(p *Pass) {
	if dx := p.DX(1); dx != nil {
		l.unpack(p, dx, p.DY())
	}
}

type unpackLayer struct{ packing }

func unpackKind() LayerKind {
	return LayerKind{
		Entry: schema.Entry{Name: "unpack", Class: schema.ClassLayer, Shapes: "length, (up to t, …) -> (t, …)", Summary: "undoes `pack` by padding a sequence with " +
			"zeros. It takes `from: [length, x]`"},
		Fit: func(s *Site) Fitted {
			if len(s.In) != 2 || !s.In[0].Variable || s.In[0].Tokens != 1 || !s.In[1].Variable || s.In[1].Tokens > 0 {
				s.Fail("from", "unpack has the wrong inputs; it needs from: [length, x], where x comes from an earlier pack layer, and length is the input that this pack layer read")
				return Fitted{}
			}
			in := s.In[1].Shape
			return Fitted{Layer: unpackLayer{packing{in[0], shapes.Size(in[1:])}}, Out: slices.Clone(in), Sequence: PoolsLength}
		},
	}
}

func (l unpackLayer) Forward(p *Pass) { l.unpack(p, p.Y(), p.X(1)) }

func (l unpackLayer) Backward(p *Pass) {
	if dx := p.DX(1); dx != nil {
		l.pack(p, dx, p.DY())
	}
}
