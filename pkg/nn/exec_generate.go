package nn

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/philox"
)

// Generator continues a text token by token, with a model that predicts the next token at
// every position of a window. Each token costs a forward pass of the window. The result
// depends only on the model, the text and the choice.
type Generator struct {
	sampler sampler
	exec    *Executor
	batch   Batch // the window: the end of the text, followed by arbitrary tokens
	known   int   // number of tokens of the text in the window
}

// NewGenerator calls Executor.Generate.
func NewGenerator(t *Trainer, c Choice, text []int32) (*Generator, error) {
	return t.exec.Generate(c, text)
}

// Generate starts after a text of at least one token. It refuses models that cannot continue a
// text. While the generator is in use, the executor must not be used otherwise.
func (e *Executor) Generate(c Choice, text []int32) (*Generator, error) {
	in, out := e.plan.in, e.plan.Output()
	switch {
	case in.Tokens == 0 || len(in.Shape) != 1:
		return nil, errors.New("the model does not read text")
	case !slices.Equal(out, []int{in.Shape[0], in.Tokens}):
		return nil, fmt.Errorf("the model cannot continue a text: its output is %s, but it needs a number for each of %d tokens at each of %d positions",
			shapeString(out), in.Tokens, in.Shape[0])
	case c.check(in.Tokens) != nil:
		return nil, c.check(in.Tokens)
	case len(text) == 0 || slices.Min(text) < 0 || int(slices.Max(text)) >= in.Tokens:
		return nil, fmt.Errorf("nn: the text to continue needs at least one token, all from 0 to %d", in.Tokens-1)
	}
	g := &Generator{sampler: newSampler(e.plan, c), exec: e, batch: Batch{Tokens: make([]int32, in.Shape[0])}}
	if err := g.tryOrder(); err != nil {
		return nil, err
	}
	g.known = copy(g.batch.Tokens, text[max(0, len(text)-in.Shape[0]):])
	return g, nil
}

// tryOrder refuses a model that looks ahead: one whose output at some position changes
// with later tokens. It tries that out, so it works for layers of any kind.
func (g *Generator) tryOrder() error {
	window, n := g.batch.Tokens, int32(g.exec.plan.in.Tokens)
	draws := philox.New(0, philox.Tokens+1, 0, 0, 0)
	for i := range window {
		window[i] = int32(draws.Uint32(uint64(i)) % uint32(n))
	}
	y, err := g.exec.Predict(&g.batch, 1)
	if err != nil {
		return err
	}
	first := slices.Clone(y)
	for cut := 1; cut < len(window); cut *= 2 {
		kept := slices.Clone(window[cut:])
		for i := range kept {
			window[cut+i] = (kept[i] + 1) % n
		}
		if y, err = g.exec.Predict(&g.batch, 1); err != nil {
			return err
		}
		copy(window[cut:], kept)
		if slices.CompareFunc(y[:cut*int(n)], first[:cut*int(n)], cmp.Compare) != 0 {
			return fmt.Errorf("the model cannot continue a text: its output at the first %d of %d positions depends on later ones; "+
				"attention needs causal: true, and recurrent layers must not be bidirectional", cut, len(window))
		}
	}
	return nil
}

// Next chooses the token that follows the text, and appends it.
func (g *Generator) Next() (int32, error) {
	y, err := g.exec.Predict(&g.batch, 1)
	if err != nil {
		return 0, err
	}
	n := g.exec.plan.in.Tokens
	token, err := g.sampler.choose(y[(g.known-1)*n:][:n])
	if err != nil {
		return 0, err
	}
	window := g.batch.Tokens
	if g.known == len(window) {
		g.known = copy(window, window[1:])
	}
	window[g.known] = token
	g.known++
	return token, nil
}
