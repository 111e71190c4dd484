package nn

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/detmath"
	"github.com/lockstep-ml/lockstep/internal/base/philox"
)

// Choice says how the next token of a text is chosen from the model's output.
type Choice struct {
	// Temperature divides the logarithms of the probabilities. Below 1 it favours likely
	// tokens; 0 always takes the likeliest.
	Temperature float64
	// TopK considers only that many of the likeliest tokens; 0 considers all.
	TopK int
	// Seed decides the random choices.
	Seed uint64
	// First is the lowest token that may be chosen.
	First int32
}

// Generator continues a text token by token, with a model that predicts the next token at
// every position of a window. Each token costs a forward pass of the window. The result
// depends only on the model, the text and the choice.
type Generator struct {
	exec   *Executor
	choice Choice
	batch  Batch  // the window: the end of the text, followed by arbitrary tokens
	known  int    // number of tokens of the text in the window
	drawn  uint64 // number of tokens drawn

	order   []int32 // scratch
	weights []float64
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
	case !(c.Temperature >= 0) || math.IsInf(c.Temperature, 0) || c.TopK < 0 || c.First < 0 || int(c.First) >= in.Tokens:
		return nil, fmt.Errorf("nn: invalid choice %+v", c)
	case len(text) == 0 || slices.Min(text) < 0 || int(slices.Max(text)) >= in.Tokens:
		return nil, fmt.Errorf("nn: the text to continue needs at least one token, all from 0 to %d", in.Tokens-1)
	}
	g := &Generator{exec: e, choice: c, batch: Batch{Tokens: make([]int32, in.Shape[0])}}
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
	token, err := g.choose(y[(g.known-1)*n:][:n])
	if err != nil {
		return 0, err
	}
	window := g.batch.Tokens
	if g.known == len(window) {
		g.known = copy(window, window[1:])
	}
	window[g.known] = token
	g.known++
	g.drawn++
	return token, nil
}

// choose chooses a token by the model's output for each.
func (g *Generator) choose(y []float32) (int32, error) {
	order := g.order[:0]
	for i := g.choice.First; int(i) < len(y); i++ {
		order = append(order, i)
	}
	g.order = order
	slices.SortFunc(order, func(a, b int32) int { return cmp.Or(cmp.Compare(y[b], y[a]), cmp.Compare(a, b)) })
	best, last := g.log(y[order[0]]), float64(y[order[len(order)-1]])
	switch {
	case math.IsNaN(last): // NaN is sorted after all numbers
		return 0, errors.New("the model's output is NaN for a token")
	case math.IsInf(best, 0):
		return 0, fmt.Errorf("the model's output is %v for the likeliest token", best)
	}
	if g.choice.Temperature == 0 {
		return order[0], nil
	}
	if g.choice.TopK > 0 {
		order = order[:min(g.choice.TopK, len(order))]
	}
	weights, sum := g.weights[:0], 0.0
	for _, i := range order {
		w := detmath.Exp((g.log(y[i]) - best) / g.choice.Temperature)
		weights = append(weights, w)
		sum += w
	}
	g.weights = weights
	i, upTo := 0, weights[0]
	for at := g.draw() * sum; upTo <= at; upTo += weights[i] { // at < sum, as the draw is below 1
		i++
	}
	return order[i], nil
}

// log returns the logarithm of a token's probability, up to a constant, from the model's
// output y.
func (g *Generator) log(y float32) float64 {
	p := g.exec.plan
	switch {
	case !isSoftmax(p.nodes[p.nets[0].to-1].Layer):
		return float64(y)
	case y > 0:
		return detmath.Log(float64(y))
	}
	return never
}

// draw returns a number in [0, 1) with 53 random bits, a new one for every token.
func (g *Generator) draw() float64 {
	w := philox.New(g.choice.Seed, philox.Tokens, 0, 0, 0).Block(g.drawn)
	return float64(uint64(w[0])<<21|uint64(w[1])>>11) * 0x1p-53
}
