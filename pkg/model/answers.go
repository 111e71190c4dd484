package model

import (
	"context"
	"errors"
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/task/heldout"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// Answers has the scores of the answers that a language model generates, beside those of the model that it
// started from, and some answers that changed.
type Answers = heldout.Answers

// Scoring says how ScoreAnswers works.
type Scoring struct {
	// Records is the number of records to answer. They are a random sample, drawn with the job's seed.
	Records int
	// MaxTokens ends an answer; 0 means twice the tokens of the expected answer, and 32 more.
	MaxTokens int
	// Start opens the model before training, or returns nil if it is not known. That model must have the same
	// tokenizer, and ScoreAnswers closes it. Start may be nil, and is not called if the model has it within: after LoRA.
	Start func() (*Model, error)
}

// Writes reports whether the model is a pretrained language model, which answers prompts.
func (m *Model) Writes() bool { return m.parts.decodes() }

// ScoreAnswers generates each answer of labelled conversations, greedily and after the true earlier turns, and
// compares it with the expected one. It reads the stream twice. The result is nil if the records have no answers.
func (m *Model) ScoreAnswers(ctx context.Context, s *dataset.Stream, o Scoring) (*Answers, error) {
	if !m.Writes() {
		return nil, fmt.Errorf("%s is not a pretrained language model, so it writes no answers", m.Name())
	}
	w, err := m.writer()
	if err != nil {
		return nil, err
	}
	var opened *Model
	start := func() (_ *nn.Parameters, err error) {
		if within := m.withoutLoRA(); within != nil || o.Start == nil {
			return within, nil
		}
		if opened, err = o.Start(); opened == nil {
			return nil, err
		}
		return opened.pool.params, err
	}
	scores, err := w.Score(ctx, s, m.lender(start), o.Records, o.MaxTokens)
	if opened != nil {
		err = errors.Join(err, opened.Close())
	}
	return scores, err
}

// lender returns a function that lends the weights with an engine. start is passed on to heldout.Models.
func (m *Model) lender(start func() (*nn.Parameters, error)) func(func(heldout.Models) error) error {
	return func(f func(heldout.Models) error) error {
		return m.pool.lend(func(r *runner) error {
			return f(heldout.Models{Engine: r.engine, Trained: m.pool.params, Start: start})
		})
	}
}

// withoutLoRA returns the start weights if training has only added LoRA to a published model, and otherwise nil.
func (m *Model) withoutLoRA() *nn.Parameters {
	if spec := m.TrainingJob(); spec == nil || !spec.StartsAsPublished() {
		return nil
	}
	return m.pool.params.WithoutLoRA()
}
