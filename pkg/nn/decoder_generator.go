package nn

import "github.com/lockstep-ml/lockstep/pkg/tensor"

// Generator is a Decoder with its engine.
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

// Generate starts after a text of at least one token, with a model that reads a window of tokens.
//
// Deprecated: use NewDecoder.
func (e *Executor) Generate(c Choice, text []int32) (*Generator, error) {
	d, err := newWindowDecoder(e.run.Eng, &Parameters{e.run.Params, e.of}, c, text)
	if err != nil {
		return nil, err
	}
	return &Generator{d, e.run.Eng}, nil
}

// Next chooses the token that follows the text, and appends it.
func (g *Generator) Next() (int32, error) { return g.decoder.Next(g.eng) }
