package layer

import (
	"fmt"
	"math"

	"github.com/lockstep-ml/lockstep/internal/autodiff"
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
)

// Integer tokens exist only as inputs of a network, because all layers output float32. The layers in this file let a
// network compute with token ids by representing them as float32.

type toNumbers struct{}

func toNumbersKind() LayerKind {
	return LayerKind{
		Entry: schema.Entry{Name: "to_numbers", Class: schema.ClassLayer, Shapes: "tokens (…) -> (…)", Summary: "converts token IDs to numbers, for " +
			"example to compute a mask. A numeric input is unchanged"},
		Fit: func(s *Site) Fitted {
			in, _ := s.single("to_numbers")
			switch n := s.In[0].Tokens; {
			case n == 0:
				return Fitted{Alias: true, Out: in}
			case n > maxIndices:
				s.Fail("", "to_numbers can represent at most %d ids exactly, but the vocabulary has %d", maxIndices, n)
			}
			return Fitted{Layer: toNumbers{}, Out: in}
		},
	}
}

func (toNumbers) Forward(p *Pass) {
	y := p.Y()
	for i, id := range p.Tokens()[:len(y)] {
		y[i] = float32(id)
	}
}

func (toNumbers) Backward(*Pass) {}

// computedEmbedding is an Embedding whose ids are float32 values that other layers computed. The ids are not known
// before the forward pass, so the gradient of the table is always dense.
type computedEmbedding struct {
	Embedding
	path string
}

// readComputed converts f, which was set up as an embedding of tokens, into an embedding that reads its ids from a
// float32 input.
func (s *Site) readComputed(l Embedding, f Fitted) Fitted {
	if n := s.Int("tokens"); n > maxIndices {
		s.Fail("tokens", "a vocabulary of %d tokens is too large for ids that are given as floating-point numbers; the limit is %d",
			n, maxIndices)
	}
	f.Layer, f.detached = computedEmbedding{l, s.at.Path}, true
	return f
}

// Forward looks up the vector of each id. If an input value is not a valid id, it fails the step. It then also fills
// the output with NaN, for callers that cannot return an error.
func (l computedEmbedding) Forward(p *Pass) {
	ids, x, tokens := p.KeepInts(0), p.X(0)[max(l.Column, 0):], l.size/l.dim
	for i := range ids {
		v := x[i*(l.Columns/l.Each)]
		id, ok := autodiff.Index(v, tokens)
		ids[i] = int32(id)
		if ok {
			continue
		}
		if *p.v.Err == nil {
			*p.v.Err = fmt.Errorf("nn: %s: the input has the id %v, but ids must be integers from 0 to %d. Check the data and the "+
				"earlier layers, or raise the layer's `tokens` field", l.path, v, tokens-1)
		}
		clear(ids)
		p.Engine().Fill(p.Y(), float32(math.NaN()))
		return
	}
	p.gather(p.Y(), 0, ids, l.dim)
}

func (l computedEmbedding) Backward(p *Pass) {
	l.Embedding.Backward(p)
	clear(p.DX(0))
}
