package model

import (
	"errors"
	"fmt"
	"strings"

	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// ErrNoText means that the model was not trained on running text. It can be applied to
// records.
var ErrNoText = errors.New("has no text to continue")

// ErrOtherData means that the data of the job are not encoded as those that the model was
// trained on. Give the job that it was trained by.
var ErrOtherData = errors.New("the job codes its data otherwise")

// Choice says how the next token of a text is chosen. The zero value takes the likeliest.
type Choice struct {
	// Temperature is 1 to draw as the model says; less takes likely tokens more often, 0
	// the likeliest always.
	Temperature float64
	// TopK draws among that many of the likeliest; 0 among all.
	TopK int
	// Seed decides what is drawn.
	Seed uint64
}

// Continuation is a text that a model writes, token after token. Each token costs a forward pass of as many
// tokens as a record of the training data had.
type Continuation struct {
	model     *Model
	generator *nn.Generator
	coder     *dataset.Coder
	last      string // what the text ends in
}

// Continue begins to continue a text by a language model. Without a prompt the text begins as
// after the end of a line, or of a sentence if the vocabulary has no line break. A prompt
// may have only characters or words of the training text.
func (m *Model) Continue(prompt string, c Choice) (*Continuation, error) {
	data := m.parts.Job.Data
	text, ok := data.Options.(*dataset.Text)
	if !ok {
		return nil, fmt.Errorf("%s %w: its data have format: %s, not format: text", m.parts.Name, ErrNoText, data.Format)
	}
	coder, err := text.Coder(m.parts.Data)
	if err != nil {
		return nil, fmt.Errorf("%s: %w: %w", m.parts.Name, ErrOtherData, err)
	}
	tokens, err := coder.Encode(prompt)
	if err != nil {
		return nil, fmt.Errorf("prompt: %w", err)
	}
	if len(tokens) == 0 {
		tokens = []int32{coder.Beginning()}
	}
	defer m.pool.lock()()
	exec, err := nn.NewExecutor(m.pool.wide.engine, m.pool.params, 1, 1)
	if err != nil {
		return nil, err
	}
	choice := nn.Choice{Temperature: c.Temperature, TopK: c.TopK, Seed: c.Seed, First: dataset.FirstText}
	g, err := exec.Generate(choice, tokens)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", m.parts.Name, err)
	}
	return &Continuation{model: m, generator: g, coder: coder, last: prompt}, nil
}

// Next returns what follows: one token, and a space before it where words need one.
func (c *Continuation) Next() (string, error) {
	defer c.model.pool.lock()()
	token, err := c.generator.Next()
	if err != nil {
		return "", fmt.Errorf("%s: %w", c.model.parts.Name, err)
	}
	c.last = c.coder.Text(c.last, token)
	return c.last, nil
}

// Generate returns the given number of tokens that follow a prompt, as Continue gives them.
func (m *Model) Generate(prompt string, tokens int, c Choice) (string, error) {
	continuation, err := m.Continue(prompt, c)
	if err != nil {
		return "", err
	}
	var text strings.Builder
	for range tokens {
		next, err := continuation.Next()
		if err != nil {
			return "", err
		}
		text.WriteString(next)
	}
	return text.String(), nil
}
