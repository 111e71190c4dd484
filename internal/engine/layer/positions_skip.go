package layer

import "github.com/lockstep-ml/lockstep/internal/numerics/shapes"

// skippingPositions adds positional encodings but does not count one particular token, in the way that RoBERTa treats a
// <pad> inside a text:
//
//	tokens   a  b  <pad>  c
//	rows     2  3    1    4      with offset 2
//
// The tokens are the layer's second input. Pass.Tokens returns them anyway, because both inputs derive from the same
// input feature of the network.
type skippingPositions struct {
	positions
	token   int32
	columns int // columns is the number of values per position in the token input. The first value is the token id.
}

func fitSkippingPositions(s *Site) Fitted {
	switch {
	case len(s.In) != 2 || s.In[1].Tokens == 0 || !s.In[0].Variable || !s.In[1].Variable:
		s.Fail("from", "with skip_token, this layer needs two inputs, as in from: [x, tokens]. x must be a sequence of variable length, "+
			"and tokens must be the token ids that x was computed from")
		return Fitted{}
	case s.Text("kind") != "learned":
		s.Fail("skip_token", "skip_token cannot be used with %s positions; set kind to learned, or remove skip_token", s.Text("kind"))
		return Fitted{}
	case s.Int("offset") == 0:
		s.Fail("skip_token", "skip_token cannot be used while offset is 0; set offset to at least 1, which reserves a position vector for the skipped token")
		return Fitted{}
	}
	first := *s
	first.In = s.In[:1]
	f := fitCountedPositions(&first)
	if l, ok := f.Layer.(positions); ok {
		f.Layer = skippingPositions{l, int32(s.Int("skip_token")), shapes.Size(s.In[1].Shape[1:])}
	}
	return f
}

// rows returns, for each position in the batch, the index of its row in the table of positional encodings.
func (l skippingPositions) rows(p *Pass) []int32 {
	rows, tokens := p.KeepInts(0)[:0], p.Tokens()
	for r := range p.Rows() {
		start, n := p.span(r)
		next := int32(l.offset)
		for i := start; i < start+n; i++ {
			if tokens[i*l.columns] == l.token {
				rows = append(rows, int32(l.offset-1))
			} else {
				rows, next = append(rows, next), next+1
			}
		}
	}
	return rows
}

func (l skippingPositions) Forward(p *Pass) {
	x, y, table := p.X(0), p.Y(), p.Param(0)
	for i, row := range l.rows(p) {
		p.Engine().Add(y[i*l.dim:][:l.dim], x[i*l.dim:][:l.dim], table[int(row)*l.dim:][:l.dim])
	}
}

func (l skippingPositions) Backward(p *Pass) {
	p.Engine().ScatterAddLanes(p.Grad(0), p.DY(), l.rows(p), l.dim, l.size*l.dim, p.LanePositions())
	p.addDY(0)
}

// Continues returns false because the KV cache does not record how many tokens were skipped.
func (skippingPositions) Continues() bool       { return false }
func (skippingPositions) Passes(input int) bool { return input == 0 }
