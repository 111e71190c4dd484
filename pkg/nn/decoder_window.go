package nn

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/engine/exec"
	"github.com/lockstep-ml/lockstep/internal/numerics/philox"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// newWindowDecoder implements NewDecoder for a model that reads a fixed number of tokens. To find out whether the model
// is causal, it runs the model on a random text, which works for layers of any kind.
func newWindowDecoder(eng *tensor.Engine, params *Parameters, c Choice, text []int32) (*Decoder, error) {
	p := params.of
	if err := p.checkWindow(c, text); err != nil {
		return nil, err
	}
	trial, draws := make([]int32, p.g.Features[0].Shape[0]), philox.New(0, philox.Tokens+1, 0, 0, 0)
	for i := range trial {
		trial[i] = int32(draws.Uint32(uint64(i)) % uint32(p.g.Features[0].Tokens))
	}
	e, err := NewExecutor(eng, params, 1, 1)
	if err != nil {
		return nil, err
	}
	d := &Decoder{sampler: exec.NewSampler(p.g, c, text), exec: e, window: len(trial), text: trial}
	d.tryCache()
	// Layers that accept a KV cache are causal, so only the other models need to be tested.
	if d.cache == nil {
		if err := d.checkCausal(); err != nil {
			return nil, err
		}
	}
	d.text = append(d.text[:0], text[max(0, len(text)-d.window):]...)
	return d, nil
}

func (p *Plan) checkWindow(c Choice, text []int32) error {
	in, out := p.g.Features[0], p.Output()
	badChoice := exec.CheckChoice(c, in.Tokens)
	switch {
	case len(p.g.Features) > 1 || in.Tokens == 0 || len(in.Shape) != 1 || in.Variable:
		return errors.New("the model does not read text, so it cannot continue one")
	case !slices.Equal(out, []int{in.Shape[0], in.Tokens}):
		return fmt.Errorf("the model cannot generate text, because its output has the shape %s. It must output %d scores, one per "+
			"token of the vocabulary, at each of %d positions",
			shapes.String(out), in.Tokens, in.Shape[0])
	case badChoice != nil:
		return badChoice
	case len(text) == 0 || slices.Min(text) < 0 || int(slices.Max(text)) >= in.Tokens:
		return fmt.Errorf("nn: the text to continue needs at least one token, and all token ids must be from 0 to %d", in.Tokens-1)
	}
	return nil
}

// pass runs the model on the whole window, and returns its output for each position of the text. If the text is shorter
// than the window, the remaining positions hold arbitrary tokens.
func (d *Decoder) pass() ([]float32, error) {
	y, err := d.exec.Predict(&Batch{Inputs: []Column{{I32: d.text[:d.window]}}}, 1)
	return y[:len(y)/d.window*len(d.text)], err
}

// checkCausal returns an error if the model is not causal. It changes the later tokens of the text, and checks that the
// outputs at the earlier positions stay the same.
func (d *Decoder) checkCausal() error {
	y, err := d.pass()
	if err != nil {
		return err
	}
	first, n := slices.Clone(y), len(y)/d.window
	for cut := 1; cut < d.window; cut *= 2 {
		kept := slices.Clone(d.text[cut:])
		for i := range kept {
			d.text[cut+i] = (kept[i] + 1) % int32(n)
		}
		if y, err = d.pass(); err != nil {
			return err
		}
		copy(d.text[cut:], kept)
		if slices.CompareFunc(y[:cut*n], first[:cut*n], cmp.Compare) != 0 {
			return fmt.Errorf("the model cannot generate text, because it is not causal: its output at the first %d of %d positions "+
				"depends on later tokens. To fix that, set causal: true on attention and conv1d, put transpose before and after "+
				"conv1d, and remove bidirectional from recurrent layers", cut, d.window)
		}
	}
	return nil
}

// tryCache tries to add a KV cache to a decoder whose model has a fixed input length. A cache requires inputs of
// variable length, so tryCache rebuilds the model for such inputs. The decoder switches to the rebuilt model only if it
// accepts a cache and gives bit-identical output.
func (d *Decoder) tryCache() {
	p := d.exec.of
	f, t := p.g.Features[0], p.g.Targets[0]
	f.Variable, f.Padding, t.Along = true, nil, f.Name
	packed, err := NewPlan(p.job, Input{Features: []Feature{f}, Targets: []Target{t}})
	if err != nil {
		return
	}
	params, err := packed.parameters(d.exec.run.Params.For(packed.g))
	cache, refused := packed.NewKVCache()
	if err != nil || refused != nil {
		return
	}
	e, err := NewExecutor(d.exec.run.Eng, params, 1, 1)
	if err != nil {
		return
	}
	got, err := e.Extend(cache, d.text)
	if want, failed := d.pass(); err == nil && failed == nil && slices.Equal(got, want[len(want)-f.Tokens:]) {
		d.exec, d.cache, cache.Length = e, cache, 0
	}
}
