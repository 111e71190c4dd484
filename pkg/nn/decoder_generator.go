package nn

import "github.com/lockstep-ml/lockstep/pkg/tensor"

// Generator is a Decoder that is bound to one engine.
//
// Deprecated: use Decoder.
type Generator struct {
	decoder *Decoder
	eng     *tensor.Engine
}

// NewGenerator calls Executor.Generate.
//
// Deprecated: use NewDecoder.
func NewGenerator(t *Trainer, c Choice, text []int32) (*Generator, error) {
	return t.exec.Generate(c, text)
}

// Generate returns a Generator that continues text, which must have at least one token. The model must read a window of
// a fixed number of tokens.
//
// Deprecated: use NewDecoder.
func (e *Executor) Generate(c Choice, text []int32) (*Generator, error) {
	d, err := newWindowDecoder(e.run.Eng, &Parameters{e.run.Params, e.of}, c, text)
	if err != nil {
		return nil, err
	}
	return &Generator{d, e.run.Eng}, nil
}

// Next chooses the next token, appends it to the text and returns it.
func (g *Generator) Next() (int32, error) { return g.decoder.Next(g.eng) }
