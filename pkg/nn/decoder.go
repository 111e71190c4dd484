package nn

import (
	"errors"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/nn/internal/exec"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/layer"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Decoder continues a text token by token. The result depends only on the model, the text and the
// choice. Any number of decoders may share a store of parameters; each is for one goroutine at a time.
//
// A model for texts of variable length must be one that NewKVCache accepts. A model that reads a
// window of fixed length sees the end of the text. It uses a KVCache if its layers allow that, and
// until the window is full: then every token moves all positions, and costs a pass over them.
type Decoder struct {
	sampler exec.Sampler
	exec    *Executor
	cache   *KVCache // nil if every token takes a pass over the window
	text    []int32  // what the model sees
	window  int      // the fixed length of the model's input, or 0
}

var errNoRoom = errors.New("nn: a decoder needs a text, and room for a token")

// NewDecoder starts after a text of at least one token, with room for a number of further tokens.
// Unless the model reads a window, its memory depends on that total, not on the length that the model
// was planned for. It refuses models that cannot continue a text.
func NewDecoder(params *Parameters, c Choice, text []int32, tokens int) (*Decoder, error) {
	if len(text) == 0 || tokens < 1 {
		return nil, errNoRoom
	}
	if !params.of.g.Features[0].Variable {
		eng, err := tensor.New(tensor.Config{Threads: 1})
		if err != nil {
			return nil, err
		}
		defer eng.Close()
		return newWindowDecoder(eng, params, c, text)
	}
	params, err := params.WithLength(len(text) + tokens - 1)
	if err != nil {
		return nil, err
	}
	plan := params.of
	cache, err := NewKVCache(plan)
	if err = errors.Join(err, exec.CheckChoice(c, plan.g.Features[0].Tokens)); err != nil {
		return nil, err
	}
	e, err := executorOf(nil, params, exec.Workspace{Arena: new(tensor.Arena), Chunk: min(len(text), exec.PrefillChunk)}, 1, 1)
	if err != nil {
		return nil, err
	}
	return &Decoder{sampler: exec.NewSampler(plan.g, c, text), exec: e, cache: cache, text: slices.Clone(text)}, nil
}

// DecoderMemory returns about how many bytes NewDecoder allocates for a text of that length and
// further tokens, and what one thread needs to run it. It allocates no tensor itself.
func (p *Plan) DecoderMemory(text, tokens int) (float64, error) {
	if text < 1 || tokens < 1 {
		return 0, errNoRoom
	}
	if !p.g.Features[0].Variable {
		return 2*p.PredictMemory(1) + p.ThreadMemory(), nil // with and without a cache
	}
	p, err := p.withLength(text + tokens - 1)
	if err != nil {
		return 0, err
	}
	values := float64(p.g.PlanMemory(false, min(text, exec.PrefillChunk)).Size) + float64(p.g.Footprint().WorkSize())
	return float64(4*values) + p.cacheBytes() + p.ThreadMemory(), nil
}

// cacheBytes returns the size of a KVCache.
func (p *Plan) cacheBytes() float64 {
	values := 0.0
	for _, n := range p.g.Nodes {
		if l, ok := n.Layer.(layer.Incremental); ok {
			values += float64(l.CacheSize())
		}
	}
	return float64(4 * values)
}

// WithLength returns a store of the same tensors for another maximum length of the model's only
// input, which must have a variable length. The memory of an executor grows with that length.
func (s *Parameters) WithLength(n int) (*Parameters, error) {
	plan, err := s.of.withLength(n)
	if err != nil {
		return nil, err
	}
	return plan.parameters(s.store.For(plan.g))
}

func (p *Plan) withLength(n int) (*Plan, error) {
	in := p.g.In
	if len(in.Features) != 1 || !in.Features[0].Variable {
		return nil, errors.New("nn: the model does not read one sequence of variable length")
	}
	in.Features, in.Targets = slices.Clone(in.Features), slices.Clone(in.Targets)
	in.Features[0].Shape = slices.Concat([]int{n}, in.Features[0].Shape[1:])
	for i, t := range in.Targets {
		if t.Along != "" {
			in.Targets[i].Shape = slices.Concat([]int{n}, t.Shape[1:])
		}
	}
	return NewPlan(p.job, in)
}

// Prefill reads the next part of a long text, so that the caller can stop between parts. It returns
// false once the rest is short, and left to Next. Calling it changes no bit.
func (d *Decoder) Prefill(eng *tensor.Engine) (more bool, err error) {
	long := func() bool { return d.cache != nil && len(d.text)-d.cache.Len() > exec.PrefillChunk }
	if long() {
		d.exec.run.Eng = eng
		_, err = d.exec.Extend(d.cache, d.text[d.cache.Len():][:exec.PrefillChunk])
	}
	return err == nil && long(), err
}

// Next chooses the token that follows the text, and appends it. The first call reads the rest of the
// text. Every call may use another engine of the same instruction set.
func (d *Decoder) Next(eng *tensor.Engine) (int32, error) {
	d.exec.run.Eng = eng
	y, err := d.scores()
	if err != nil {
		return 0, err
	}
	token, err := d.sampler.Choose(y)
	if err != nil {
		return 0, err
	}
	if len(d.text) == d.window {
		if d.text = slices.Delete(d.text, 0, 1); d.cache != nil {
			d.cache.cache.Length = 0
		}
	}
	d.text = append(d.text, token)
	return token, nil
}

// scores returns the model's output for the last token.
func (d *Decoder) scores() ([]float32, error) {
	if d.cache != nil {
		return d.exec.Extend(d.cache, d.text[d.cache.Len():])
	}
	y, err := d.pass()
	return y[len(y)-len(y)/len(d.text):], err
}
