package model

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/heldout"
	"github.com/lockstep-ml/lockstep/internal/heldout/answers"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// Answers has the scores of the answers that a language model generates, beside those of the model that it
// started from, and some answers that changed.
type Answers = heldout.Answers

// Scoring says how ScoreAnswers works.
type Scoring struct {
	// Records is the number of records to answer, from the first.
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
// compares it with the expected one. The result is nil if the records have no answers.
func (m *Model) ScoreAnswers(ctx context.Context, s *dataset.Stream, o Scoring) (*Answers, error) {
	if !m.Writes() {
		return nil, fmt.Errorf("%s is not a pretrained language model, so it writes no answers", m.Name())
	}
	w, err := answers.NewWriter(m.parts.Job, m.parts.Data)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", m.Name(), err)
	}
	scorer, b, n := answers.NewScorer(w, o.MaxTokens), s.NewBatch(1), 0
	err = s.Each(ctx, func(r *dataset.Record) error {
		if n >= o.Records {
			return errEnough
		}
		s.Put(b, 0, r)
		scorer.Add(b, 0, n)
		n++
		return nil
	})
	if err != nil && !errors.Is(err, errEnough) {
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
	err = m.pool.lend(func(r *runner) error {
		return scorer.Answer(ctx, heldout.Models{Engine: r.engine, Trained: m.pool.params, Start: start})
	})
	if opened != nil {
		err = errors.Join(err, opened.Close())
	}
	return scorer.Result(), err
}

// withoutLoRA returns the start weights if training has only added LoRA to a published model, and otherwise nil.
func (m *Model) withoutLoRA() *nn.Parameters {
	if spec := m.TrainingJob(); spec == nil || !spec.StartsAsPublished() {
		return nil
	}
	return m.pool.params.WithoutLoRA()
}

// errNoPrompts means that a stream has records of the job, which are tokens with their targets.
var errNoPrompts = errors.New("the records are not prompts")

// answerEach is each for the prompts of a model that Writes. It returns errNoPrompts before it calls f.
func (m *Model) answerEach(ctx context.Context, s *dataset.Stream, f func(Prediction, error) bool) error {
	w, err := answers.NewWriter(m.parts.Job, m.parts.Data)
	if err != nil {
		return fmt.Errorf("%s: %w", m.Name(), err)
	}
	var waiting []dataset.Record
	err = s.Each(ctx, func(r *dataset.Record) error {
		if r.Prompt == nil && r.Err == nil {
			return errNoPrompts
		}
		if n := m.contextLength(); len(r.Prompt) > n {
			r.Err = &dataset.Error{Msg: fmt.Sprintf("the prompt has %d tokens, but %s reads at most %d; shorten it", len(r.Prompt), m.Name(), n)}
		}
		if waiting = append(waiting, *r); len(waiting) < answers.Round {
			return nil
		}
		defer func() { waiting = nil }()
		return m.answer(ctx, w, waiting, f)
	})
	if err == nil || errors.Is(err, errEnough) {
		err = m.answer(ctx, w, waiting, f)
		if errors.Is(err, errEnough) {
			return nil
		}
	}
	return err
}

// answer calls f with the answer to each record. The error is errEnough if f returns false.
func (m *Model) answer(ctx context.Context, w *answers.Writer, records []dataset.Record, f func(Prediction, error) bool) error {
	var prompts []nn.Prompt
	for _, r := range records {
		if r.Err == nil {
			prompts = append(prompts, nn.Prompt{Tokens: r.Prompt, Limit: cmp.Or(m.options.MaxTokens, DefaultMaxTokens)})
		}
	}
	var written []answers.Written
	err := m.pool.lend(func(r *runner) (err error) {
		written, err = w.Write(ctx, r.engine, m.pool.params, prompts)
		return err
	})
	if err != nil {
		return fmt.Errorf("%s: %w", m.Name(), err)
	}
	for _, r := range records {
		p, bad := Prediction{Record: r.Number, Line: r.Line, Kept: r.Kept, Warnings: r.Warnings}, error(nil)
		if r.Err != nil {
			bad = &RecordError{r.Err}
		} else {
			w := written[0]
			p.Text, p.Tokens, p.Stopped, p.Tools, written = w.Text, w.Tokens, w.Stopped, string(w.Tools), written[1:]
		}
		if !f(p, bad) {
			return errEnough
		}
	}
	return nil
}
