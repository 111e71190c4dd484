package nn

import (
	"errors"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/engine/exec"
	"github.com/lockstep-ml/lockstep/internal/engine/layer"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Decoder generates text token by token. The result depends only on the model, the initial text and the [Choice]. Any
// number of decoders may share the same Parameters, but each decoder must be used by one goroutine at a time.
//
// A model that reads texts of variable length must be accepted by Plan.NewKVCache. A model that reads a window of fixed
// length sees only the end of the text. If its layers allow it, such a model also uses a KV cache until the window is
// full. After that, every new token shifts all positions, and so costs a pass over the whole window.
type Decoder struct {
	sampler exec.Sampler
	exec    *Executor
	// cache is nil if decoding cannot use a KV cache. The model then rereads its whole input for every new token.
	cache *exec.KVCache
	text  []int32 // the tokens that the model sees
	// window is the number of tokens that a model with a fixed input length reads. It is 0 if the length is variable.
	window int
}

var errNoRoom = errors.New("nn: cannot generate text, because the prompt is empty or the length limit leaves no token to generate")

// NewDecoder returns a decoder that continues text by at most the given number of tokens. The text must have at least
// one token. NewDecoder returns an error for a model that cannot continue a text.
//
// The decoder's memory depends on the total number of tokens, and not on the maximum length that the model was planned
// for. Models with a window of fixed length are the exception.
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
	cache, err := plan.NewKVCache()
	if err = errors.Join(err, exec.CheckChoice(c, plan.g.Features[0].Tokens)); err != nil {
		return nil, err
	}
	e, err := executorOf(nil, params, exec.Workspace{Arena: new(tensor.Arena), Chunk: min(len(text), exec.PrefillChunk)}, 1, 1)
	if err != nil {
		return nil, err
	}
	return &Decoder{sampler: exec.NewSampler(plan.g, c, text), exec: e, cache: cache, text: slices.Clone(text)}, nil
}

// DecoderMemory estimates the bytes that a Decoder needs to continue a text of the given length by the given number of
// tokens. The estimate includes the scratch memory of one thread. DecoderMemory does not allocate any tensors itself.
func (p *Plan) DecoderMemory(text, tokens int) (float64, error) {
	if text < 1 || tokens < 1 {
		return 0, errNoRoom
	}
	if !p.g.Features[0].Variable {
		// A model with a fixed input length needs two executors: one with a KV cache, and one without.
		return 2*p.PredictMemory(1) + p.ThreadMemory(), nil
	}
	p, err := p.withLength(text + tokens - 1)
	if err != nil {
		return 0, err
	}
	values := float64(p.g.PlanMemory(false, min(text, exec.PrefillChunk)).Size) + float64(p.g.Footprint().WorkSize())
	return float64(4*values) + p.cacheBytes() + p.ThreadMemory(), nil
}

// cacheBytes returns the size of a KV cache for this plan, in bytes.
func (p *Plan) cacheBytes() float64 {
	values := 0.0
	for _, n := range p.g.Nodes {
		if l, ok := n.Layer.(layer.Incremental); ok {
			values += float64(l.CacheSize())
		}
	}
	return float64(4 * values)
}

// WithLength returns a view of the same tensors whose plan accepts input sequences of at most n positions. The model
// must have a single input of variable length. The memory of an executor grows with n.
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
		return nil, errors.New("nn: the model cannot generate text, because its input is not one sequence of variable length")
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

// Prefill feeds the next chunk of a long initial text to the model, so that the caller can cancel between chunks. It
// returns false once the rest of the text is short enough to be left to Next. Calling Prefill is optional, and does not
// change the result.
func (d *Decoder) Prefill(eng *tensor.Engine) (more bool, err error) {
	long := func() bool { return d.cache != nil && len(d.text)-d.cache.Length > exec.PrefillChunk }
	if long() {
		d.exec.run.Eng = eng
		_, err = d.exec.Extend(d.cache, d.text[d.cache.Length:][:exec.PrefillChunk])
	}
	return err == nil && long(), err
}

// Next chooses the next token, appends it to the text and returns it. The first call also processes whatever Prefill
// has left of the initial text. Each call may use a different engine, as long as all use the same instruction set.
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
	// When the window is full, drop its oldest token. That shifts all positions, so the cached keys and values are no
	// longer valid.
	if len(d.text) == d.window {
		d.text = slices.Delete(d.text, 0, 1)
		if d.cache != nil {
			d.cache.Length = 0
		}
	}
	d.text = append(d.text, token)
	return token, nil
}

// scores returns the model's output for the last token.
func (d *Decoder) scores() ([]float32, error) {
	if d.cache != nil {
		return d.exec.Extend(d.cache, d.text[d.cache.Length:])
	}
	y, err := d.pass()
	return y[len(y)-len(y)/len(d.text):], err
}
