package nn

import (
	"errors"
	"fmt"
	"slices"
)

// kvCache holds the keys and values of the tokens that a causal language model has read.
type kvCache struct {
	plan   *graphPlan
	length int
	layers [][]float32 // per node
	wanted []float32   // per position of a chunk: whether its output is needed
}

// newKVCache returns an empty cache, or an error if the model cannot use one.
func newKVCache(p *graphPlan) (*kvCache, error) {
	if f := p.features[0]; len(p.features) > 1 || !f.Variable || f.Tokens == 0 || len(f.Shape) != 1 || !p.values[p.nets[0].output].Variable {
		return nil, errors.New("nn: the model does not map a text to an output for each of its tokens")
	}
	c := &kvCache{plan: p, layers: make([][]float32, p.nets[0].to)}
	for i, n := range p.nodes[:p.nets[0].to] {
		l, ok := n.Layer.(incremental)
		switch {
		case n.Sequence == PerPosition:
		case !ok || !l.continues():
			return nil, fmt.Errorf("nn: layer %s (%s) cannot continue a text token by token", n.ownName(), n.kind)
		default:
			c.layers[i] = make([]float32, l.cacheSize())
		}
	}
	return c, nil
}

// Extend is that of nn.Executor.
func (e *executor) Extend(c *kvCache, tokens []int32) ([]float32, error) {
	if c.plan != e.plan || len(tokens) == 0 || c.length+len(tokens) > c.plan.features[0].Shape[0] {
		return nil, fmt.Errorf("nn: cannot append %d tokens to %d of at most %d in this model", len(tokens), c.length, c.plan.features[0].Shape[0])
	}
	if token, ok := outside(tokens, e.plan.features[0].Tokens); ok {
		return nil, fmt.Errorf("nn: token %d is outside the vocabulary of %d", token, e.plan.features[0].Tokens)
	}
	var last []float32
	end := c.length + len(tokens)
	for chunk := range slices.Chunk(tokens, prefillChunk) {
		e.part.whole(1)
		e.part.Inputs[0] = Column{I32: chunk, Offsets: append(e.part.offsets[0][:0], 0, len(chunk))}
		c.wanted = slices.Grow(c.wanted[:0], len(chunk))[:len(chunk)]
		if clear(c.wanted); c.length+len(chunk) == end {
			c.wanted[len(chunk)-1] = 1
		}
		y := e.infer(0, c)
		last = y[len(y)-len(y)/len(chunk):]
		c.length += len(chunk)
	}
	return last, nil
}

// prefillChunk is the largest number of tokens that Extend computes at once. It bounds the memory
// for activations, and changes no bit.
const prefillChunk = 64
