package model

import (
	"context"
	"errors"
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/task/heldout"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// Answers holds the scores of a language model's generated answers, both before and after training. It also has
// examples of answers that training changed.
type Answers = heldout.Answers

// Scoring holds the options of [Model.ScoreAnswers].
type Scoring struct {
	// Records is the number of records to answer. They are a random sample, drawn with the job's seed.
	Records int
	// MaxTokens is the maximum length of a generated answer. The value 0 means twice the length of the expected answer,
	// plus 32 tokens.
	MaxTokens int
	// Start is a function that opens the model as it was before training, for comparison. The function returns nil if
	// that model is unknown. The model must have the same tokenizer, and ScoreAnswers closes it.
	//
	// Start may be nil. It is not called if training only added LoRA adapters to a published model, because the
	// original weights are then still part of the trained model.
	Start func() (*Model, error)
}

// Writes reports whether the model is a pretrained language model, which generates answers to prompts.
func (m *Model) Writes() bool { return m.parts.decodes() }

// ScoreAnswers generates the answers of labeled conversations, and compares them with the expected answers. Decoding is
// greedy, and each answer is conditioned on the true earlier turns. ScoreAnswers reads the stream twice. It returns nil
// if the records contain no answers.
func (m *Model) ScoreAnswers(ctx context.Context, s *Stream, o Scoring) (*Answers, error) {
	if !m.Writes() {
		return nil, fmt.Errorf("%s is not a pretrained language model, so it cannot generate answers to score", m.Name())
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
		opened, err = o.Start()
		if opened == nil {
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

// lender returns a function that borrows a compute engine from the model's pool, and runs a callback with that engine
// and the model's weights. The argument of lender is a function that returns the weights from before training, and is
// passed on to the callback.
func (m *Model) lender(start func() (*nn.Parameters, error)) func(func(heldout.Models) error) error {
	return func(f func(heldout.Models) error) error {
		return m.pool.lend(func(r *runner) error {
			return f(heldout.Models{Engine: r.engine, Trained: m.pool.params, Start: start})
		})
	}
}

// withoutLoRA returns the weights before training, if training only added LoRA adapters to a published model. Otherwise
// it returns nil.
func (m *Model) withoutLoRA() *nn.Parameters {
	if spec := m.TrainingJob(); spec == nil || !spec.StartsAsPublished() {
		return nil
	}
	return m.pool.params.WithoutLoRA()
}
