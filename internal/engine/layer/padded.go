package layer

import (
	"github.com/lockstep-ml/lockstep/internal/engine/record"
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
)

// This file adapts the layers that skip padding to texts that are padded to a fixed length. All other layers, such as
// flatten, treat the padding as part of the sequence. Those layers can read the results at padded positions, so the
// results below are part of a model's definition and must not change:
//
//	layer      reads                                  result at a padded position
//	pooling    the real positions, packed             -
//	recurrent  the real positions, packed             the state of the last step before it
//	conv1d     the window, with zeros for padding     as at any other
//	attention  the window, with padding hidden        attends to itself and to the real positions

// paddingField returns the schema of the "padding" field, which selects the token whose positions a layer skips.
func paddingField() schema.Field {
	return schema.Integer("padding", -1, "the ID of the padding token, whose positions are skipped. With -1, the layer skips the positions that "+
		"the data mark as padding, as text columns do").AtLeast(-1)
}

// mask determines which positions of a layer's first input are real and which are padding.
type mask struct {
	axis       int // axis is the input axis along which the positions run.
	steps, dim int
	// lengths maps a record's token count to its number of real positions (see record.Padding). It is nil if the
	// padding is recognized by its token id instead.
	lengths []int
	token   int // token is the padding token from the layer's "padding" field, or -1 if that is not set.
}

// paddingStrategy adapts f, a layer that was set up for sequences without padding, so that it skips the padding described
// by m.
type paddingStrategy func(s *Site, k LayerKind, m mask, f Fitted) Fitted

// skipsPadding wraps the layer kind k so that it skips the padding along the given axis of its input. If the input is
// padded, the wrapper modifies the layer with the given strategy.
//
// If the axis is 0 and the layer has a "padding" field, a job can use that field to choose which token counts as
// padding.
func skipsPadding(axis int, adapt paddingStrategy, k LayerKind) LayerKind {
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
		return adapt(s, k, m, f)
	}}
}

// checkToken checks that the padding token can be used as a mask. The network's only input must have one token per
// position, and its vocabulary must include the padding token.
func (s *Site) checkToken(m mask) {
	switch in := s.at.Input; {
	case in.Shape == nil && !s.variable():
		s.Fail("padding", "`padding` cannot be used in a model with several inputs; it needs tokens as the only input. Hide the padding "+
			"with the mask of dot_product_attention instead, or multiply by a mask")
	case in.Shape == nil:
		s.Fail("padding", "the field padding is not needed, because the inputs in data.inputs are not padded; remove the field")
	case in.Tokens <= m.token:
		s.Fail("padding", "the padding token %d is not in the model's vocabulary of %d tokens; give the id of the padding token, or remove the field", m.token, in.Tokens)
	case shapes.Size(in.Shape) != m.steps:
		s.Fail("padding", "`padding` cannot be used here: the layer has %d positions, but the model's input of shape %s has a different "+
			"number of tokens. Remove `padding`", m.steps, shapes.String(in.Shape))
	}
}

// length returns the number of positions of record r that are not padding.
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

// real reports whether position i of record r holds data and not padding. n is the record's length without padding.
func (m mask) real(p *Pass, r, i, n int) bool {
	if m.token < 0 {
		return i < n
	}
	return int(p.Tokens()[r*m.steps+i]) != m.token
}

// removePadding adapts a layer to a padded input by removing the padding, so that the layer sees sequences of variable
// length.
func removePadding(s *Site, k LayerKind, m mask, f Fitted) Fitted {
	if m.axis == 1 {
		site := *s
		site.In, site.at.Transposed = []record.Value{{Shape: []int{m.steps, m.dim}, Variable: true}}, 1
		f = k.Fit(&site)
		f.Work = m.steps * m.dim
	}
	a := adapter{x: staging{size: m.steps * m.dim, move: m.pack}, updatePass: m.setOffsets}
	if f.Sequence == KeepsLength {
		h := stateHolder{mask: m, width: f.Out[1], forward: s.Int("units")}
		a.y = staging{size: shapes.Size(f.Out), move: h.unpack}
	}
	return a.wrap(f)
}

func (m mask) setOffsets(p *Pass) {
	offsets := append(p.v.Room.Offsets[:0], 0)
	for r := range p.Rows() {
		offsets = append(offsets, offsets[r]+m.length(p, r))
	}
	p.v.Offsets = offsets
}

// pack copies the positions of x that are not padding to the wrapped layer's input (inner), which has the shape
// (positions, dim). If back is set, it copies gradients the other way and zeroes them at the padding.
func (m mask) pack(p *Pass, inner, x []float32, back bool) {
	size := m.steps * m.dim
	for r := range p.Rows() {
		own, n := x[r*size:][:size], m.length(p, r)
		rows := own
		if m.axis == 1 {
			rows = p.Work()
			if !back {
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

// stateHolder restores the padding in the output of a recurrent layer, by holding the most recent state at each padded
// position. width is the number of features per position. forward is the number of leading features that belong to the
// forward direction, and the remaining features belong to the reverse direction.
type stateHolder struct {
	mask
	width, forward int
}

// unpack expands the recurrent layer's unpadded output (inner) to the padded output y. Each position gets the most
// recent state of each direction, or zeros if that direction has not read a token yet. If back is set, it sums the
// gradients in y into the unpadded buffer instead.
func (h stateHolder) unpack(p *Pass, inner, y []float32, back bool) {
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

// zeroPadding adapts a convolution to a padded input by replacing the padding with zeros. At its real positions, each
// text then gets the same outputs as it would without padding.
func zeroPadding(s *Site, _ LayerKind, m mask, f Fitted) Fitted {
	f.Padding = &record.Padding{Axis: 1, Lengths: s.window().lengths(m.lengths)}
	return adapter{x: staging{size: m.steps * m.dim, move: m.zero}}.wrap(f)
}

// zero copies a tensor of shape (B, dim, steps) and sets its padded positions to 0. If back is set, source and
// destination are swapped.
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

// maskPadding adapts an attention layer to a padded input, so that no other position attends to the padding.
func maskPadding(_ *Site, _ LayerKind, m mask, f Fitted) Fitted {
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
