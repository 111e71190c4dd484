package layer

import (
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/record"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/schema"
)

// This file translates padded texts for the layers that leave padding out. To all other layers, such
// as flatten, a padded text is a sequence that fills its window. They can read what is computed at
// padded positions, so that is part of the meaning of a model:
//
//	layer      reads                                  result at a padded position
//	pooling    the real positions, packed             -
//	recurrent  the real positions, packed             the state of the last step before it
//	conv1d     the window, with zeros for padding     as at any other
//	attention  the window, with padding hidden        attends to itself and to the real positions

// paddingField returns the field of layers that can skip padding.
func paddingField() schema.Field {
	return schema.Integer("padding", -1, "the padding token of the input, whose positions are skipped; -1 skips what the data mark as padding, as text columns do").AtLeast(-1)
}

// mask tells the real positions of the first input from padding.
type mask struct {
	axis       int // of the positions
	steps, dim int
	lengths    []int // Padding.Lengths, or nil if token decides
	token      int   // the field padding, or -1
}

// translation turns the fit of a layer to whole sequences into one for a padded input.
type translation func(s *Site, k LayerKind, m mask, f Fitted) Fitted

// skipsPadding returns a kind that leaves out the padding along an axis of its input. If the axis is 0
// and the kind has the field padding, that may name a token to leave out instead.
func skipsPadding(axis int, translate translation, k LayerKind) LayerKind {
	return LayerKind{Entry: k.Entry, Fit: func(s *Site) Fitted {
		f := k.Fit(s)
		if f.Layer == nil {
			return f
		}
		if len(f.Out) == 1 {
			s.pools(k.Name)
		}
		in := s.In[0]
		if len(in.Shape) != 2 {
			return f
		}
		m := mask{axis: axis, steps: in.Shape[axis], dim: in.Shape[1-axis], lengths: in.Padding.Along(axis), token: -1}
		if _, has := s.Args["padding"]; has && axis == 0 && s.Int("padding") >= 0 {
			m.lengths, m.token = nil, s.Int("padding")
			s.checkToken(m)
		}
		if m.lengths == nil && m.token < 0 {
			return f
		}
		return translate(s, k, m, f)
	}}
}

// checkToken checks that the input of the network has a token for every position.
func (s *Site) checkToken(m mask) {
	switch in := s.at.Input; {
	case in.Shape == nil && !s.variable():
		s.Fail("padding", "needs tokens as the only input of the network; with several inputs, hide the padding by the mask of dot_product_attention, or multiply by a mask")
	case in.Shape == nil:
		s.Fail("padding", "is not needed: named inputs carry their lengths; remove it")
	case in.Tokens <= m.token || shapes.Size(in.Shape) != m.steps:
		s.Fail("padding", "is token %d in sequences of %d positions, but the records are %s with a vocabulary of %d", m.token, m.steps, shapes.String(in.Shape), in.Tokens)
	}
}

// length returns the number of real positions of record r.
func (m mask) length(p *Pass, r int) (n int) {
	tokens, padding := m.steps, m.token
	if m.lengths != nil {
		tokens, padding = len(m.lengths)-1, 0
	}
	for _, token := range p.Tokens()[r*tokens:][:tokens] {
		if int(token) != padding {
			n++
		}
	}
	if m.lengths != nil {
		return m.lengths[n]
	}
	return n
}

// real reports whether position i of record r is one of its n real ones.
func (m mask) real(p *Pass, r, i, n int) bool {
	if m.token < 0 {
		return i < n
	}
	return int(p.Tokens()[r*m.steps+i]) != m.token
}

// packed gives the layer the real positions as sequences of variable length.
func packed(s *Site, k LayerKind, m mask, f Fitted) Fitted {
	if m.axis == 1 {
		site := *s
		site.In, site.at.Transposed = []record.Value{{Shape: []int{m.steps, m.dim}, Variable: true}}, 1
		f = k.Fit(&site)
		f.Work = m.steps * m.dim
	}
	a := adapter{x: staging{size: m.steps * m.dim, move: m.pack}, show: m.showOffsets}
	if f.Sequence == KeepsLength {
		h := holder{mask: m, width: f.Out[1], forward: s.Int("units")}
		a.y = staging{size: shapes.Size(f.Out), move: h.unpack}
	}
	return a.wrap(f)
}

func (m mask) showOffsets(p *Pass) {
	offsets := append(p.v.Room.Offsets[:0], 0)
	for r := range p.Rows() {
		offsets = append(offsets, offsets[r]+m.length(p, r))
	}
	p.v.Offsets = offsets
}

// pack copies the real positions of x to inner, (positions, dim).
func (m mask) pack(p *Pass, inner, x []float32, back bool) {
	size := m.steps * m.dim
	for r := range p.Rows() {
		own, n := x[r*size:][:size], m.length(p, r)
		rows := own
		if m.axis == 1 {
			if rows = p.Work(); !back {
				p.Engine().Transpose(rows, own, m.dim, m.steps)
			}
		}
		for i := range m.steps {
			switch row, real := rows[i*m.dim:][:m.dim], m.real(p, r, i, n); {
			case real && back:
				inner = inner[copy(row, inner):]
			case real:
				inner = inner[copy(inner, row):]
			case back:
				clear(row)
			}
		}
		if m.axis == 1 && back {
			p.Engine().Transpose(own, rows, m.steps, m.dim)
		}
	}
}

// holder unpacks the output of a recurrent layer. The first features of a position belong to the
// forward direction, the others to the backward one.
type holder struct {
	mask
	width, forward int
}

// unpack gives each position the last state of each direction, or zeros if that has not begun.
func (h holder) unpack(p *Pass, inner, y []float32, back bool) {
	if back {
		clear(inner)
	} else {
		clear(y)
	}
	move := func(state, row []float32) {
		if back {
			p.Engine().Add(state, state, row)
		} else {
			copy(row, state)
		}
	}
	for r := range p.Rows() {
		n, seen := h.length(p, r), 0
		for i := range h.steps {
			row := y[(r*h.steps+i)*h.width:][:h.width]
			if seen < n && h.forward < h.width {
				move(inner[seen*h.width:][h.forward:h.width], row[h.forward:])
			}
			if h.real(p, r, i, n) {
				seen++
			}
			if seen > 0 {
				move(inner[(seen-1)*h.width:][:h.forward], row[:h.forward])
			}
		}
		inner = inner[n*h.width:]
	}
}

// zeroed gives a convolution zeros in place of the padding. Each text then has the real outputs that it
// would have alone.
func zeroed(s *Site, _ LayerKind, m mask, f Fitted) Fitted {
	f.Padding = &record.Padding{Axis: 1, Lengths: s.window().lengths(m.lengths)}
	return adapter{x: staging{size: m.steps * m.dim, move: m.zero}}.wrap(f)
}

// zero copies x, (B, dim, steps), without its padding.
func (m mask) zero(p *Pass, to, from []float32, back bool) {
	if back {
		to, from = from, to
	}
	for r := range p.Rows() {
		n := m.length(p, r)
		for at := r * m.dim * m.steps; at < (r+1)*m.dim*m.steps; at += m.steps {
			copy(to[at:at+n], from[at:])
			clear(to[at+n : at+m.steps])
		}
	}
}

// hidden hides the padding from the other positions in attention.
func hidden(_ *Site, _ LayerKind, m mask, f Fitted) Fitted {
	f.Layer, f.KeepInts = maskedAttention{f.Layer.(Attention), m}, []int{m.steps}
	return f
}

type maskedAttention struct {
	Attention
	mask mask
}

func (l maskedAttention) Forward(p *Pass) {
	flags := p.KeepInts(0)
	clear(flags)
	for r := range p.Rows() {
		n := l.mask.length(p, r)
		for i := range l.mask.steps {
			if !l.mask.real(p, r, i, n) {
				flags[r*l.mask.steps+i] = skipped
			}
		}
	}
	l.forward(p, flags)
}

func (l maskedAttention) Backward(p *Pass) { l.backward(p, p.KeepInts(0)) }
func (maskedAttention) Continues() bool    { return false }
