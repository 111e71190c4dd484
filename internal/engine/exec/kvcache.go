package exec

import (
	"errors"
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/engine/graph"
	"github.com/lockstep-ml/lockstep/internal/engine/layer"
	"github.com/lockstep-ml/lockstep/internal/engine/record"
)

// KVCache holds the keys and values of the tokens that a causal language model has read.
type KVCache struct {
	Plan   *graph.Plan
	Length int
	layers [][]float32 // the cached data of each layer, indexed by node
}

// NewKVCache returns an empty cache, or an error if the model cannot use one.
func NewKVCache(p *graph.Plan) (*KVCache, error) {
	if f := p.Features[0]; len(p.Features) > 1 || !f.Variable || f.Tokens == 0 || len(f.Shape) != 1 || !p.Values[p.Nets[0].Output].Variable {
		return nil, errors.New("nn: the model cannot generate text, because it is not a language model: it must read one sequence of " +
			"tokens, and have an output for each token")
	}
	c := &KVCache{Plan: p, layers: make([][]float32, p.Nets[0].To)}
	for i, n := range p.Nodes[:p.Nets[0].To] {
		l, ok := n.Layer.(layer.Incremental)
		switch {
		case n.Sequence == layer.PerPosition:
		case !ok || !l.Continues():
			return nil, fmt.Errorf("nn: layer %s (%s) does not support generating text token by token", n.OwnName(), n.Kind)
		default:
			c.layers[i] = make([]float32, l.CacheSize())
		}
	}
	return c, nil
}

// Extend implements nn.Executor.Extend. It appends tokens to the text in cache c, and returns the model's output for
// the last token.
func (e *Executor) Extend(c *KVCache, tokens []int32) ([]float32, error) {
	if c.Plan != e.Plan || len(tokens) == 0 || c.Length+len(tokens) > c.Plan.Features[0].Shape[0] {
		switch {
		case c.Plan != e.Plan:
			return nil, errors.New("nn: the KV cache belongs to another model")
		case len(tokens) == 0:
			return nil, errors.New("nn: there are no tokens to append to the text")
		}
		return nil, fmt.Errorf("nn: cannot append %d tokens to a text of %d tokens, because the model reads at most %d", len(tokens), c.Length, c.Plan.Features[0].Shape[0])
	}
	if token, ok := graph.Outside(tokens, e.Plan.Features[0].Tokens); ok {
		return nil, fmt.Errorf("nn: token %d is outside the vocabulary of %d tokens", token, e.Plan.Features[0].Tokens)
	}
	var part [1]Part
	for at := 0; at < len(tokens); at += PrefillChunk {
		end := min(at+PrefillChunk, len(tokens))
		part[0] = Part{Cache: c, Tokens: tokens[at:end], Last: end == len(tokens)}
		e.ExtendAll(part[:])
	}
	return part[0].Output, nil
}

// Part holds the next tokens of one text for ExtendAll. It must have between 1 and PrefillChunk tokens, and they must
// fit into its cache.
type Part struct {
	Cache  *KVCache
	Tokens []int32
	// Last requests the model's output for the last of this part's tokens. ExtendAll stores that output in the field
	// Output, which is valid until the executor's next computation.
	Last   bool
	Output []float32
}

// joined concatenates the new tokens of several texts, so that the model can process them as a single record.
type joined struct {
	parts   []Part
	tokens  []int32
	wanted  []float32     // per position: 1 if its output is needed, and otherwise 0
	x       [][]float32   // the inputs of the current layer, for all texts together
	caches  []layer.Cache // the current layer's part of each text's cache
	offsets []int
}

// ExtendAll appends tokens to several texts in one forward pass, so that the weights are read only once. The output for
// each text is bit-identical to what a pass over that text alone would give. The tokens of all parts together must fit
// into the executor's workspace.
func (e *Executor) ExtendAll(parts []Part) {
	j := &e.joined
	j.parts, j.tokens = append(j.parts[:0], parts...), j.tokens[:0]
	for _, part := range parts {
		j.tokens = append(j.tokens, part.Tokens...)
	}
	j.wanted = slices.Grow(j.wanted[:0], len(j.tokens))[:len(j.tokens)]
	clear(j.wanted)
	end := 0
	for _, part := range parts {
		end += len(part.Tokens)
		if part.Last {
			j.wanted[end-1] = 1
		}
	}
	e.Part.whole(1)
	e.Part.Inputs[0] = record.Column{I32: j.tokens, Offsets: append(e.Part.offsets[0][:0], 0, end)}
	y, _ := e.infer(0, j) // Ignore the error: a layer that fails outputs NaN, which the caller sees.
	width := len(y) / end
	for i := range parts {
		n := len(parts[i].Tokens)
		parts[i].Output, y = y[(n-1)*width:n*width], y[n*width:]
		parts[i].Cache.Length += n
	}
}

// forward runs a layer that mixes positions, using each text's KV cache. Attention gets all texts as the records of one
// call, so that the threads can divide them. Other layers run separately for each text.
func (j *joined) forward(p *Pass) {
	v := p.view()
	j.caches, j.offsets = j.caches[:0], append(j.offsets[:0], 0)
	for i, part := range j.parts {
		j.caches = append(j.caches, layer.Cache{Past: part.Cache.Length, Data: part.Cache.layers[p.index]})
		j.offsets = append(j.offsets, j.offsets[i]+len(part.Tokens))
	}
	if _, ok := p.N.Layer.(layer.SDPA); ok {
		v.Rows, v.Offsets, v.Caches = len(j.parts), j.offsets, j.caches
		p.N.Layer.Forward(&p.Pass)
		return
	}

	y, from := v.Y, 0
	j.x = append(j.x[:0], v.Node.X...)
	for text, part := range j.parts {
		n := len(part.Tokens)
		own := func(all []float32) []float32 {
			width := len(all) / len(j.tokens)
			return all[from*width:][:n*width]
		}
		for i, x := range j.x {
			v.Node.X[i] = own(x)
		}
		j.offsets[1] = n
		v.Y, v.Offsets, v.Caches = own(y), j.offsets[:2], j.caches[text:text+1]
		p.N.Layer.Forward(&p.Pass)
		from += n
	}
}

// Resized returns a copy of the cache with capacity for the given number of tokens, which must be at least c.Length.
// Callers of ExtendAll must not exceed that capacity.
func (c *KVCache) Resized(tokens int) *KVCache {
	resized := &KVCache{Plan: c.Plan, Length: c.Length, layers: make([][]float32, len(c.layers))}
	for i, values := range c.layers {
		if l, ok := c.Plan.Nodes[i].Layer.(layer.Resizer); ok && values != nil {
			resized.layers[i] = l.Resized(values, tokens)
		} else {
			resized.layers[i] = slices.Clone(values)
		}
	}
	return resized
}

// PrefillChunk is the largest number of tokens of one text that are computed at once. It bounds the memory for
// activations, and does not affect the result. The KV cache of sliding-window attention cannot take more new tokens
// than this at a time.
const PrefillChunk = layer.QueryBlock
