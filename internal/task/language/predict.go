package language

import (
	"context"
	"errors"
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/task/answer"
	"github.com/lockstep-ml/lockstep/internal/task/heldout"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// ErrNoPrompts is returned if a stream holds the job's own training or test records, which are tokens with targets and
// not prompts. The caller should predict their logits instead.
var ErrNoPrompts = errors.New("the records are not prompts")

// Lend runs a callback with a model's weights and a tensor engine. The callback has exclusive use of the engine until
// it returns.
type Lend func(func(heldout.Models) error) error

// Predict generates an answer of at most limit tokens for each prompt in a stream. It calls f with each answer, or with
// the error in its record, and returns the first error from f. If the records are not prompts, it returns ErrNoPrompts
// without calling f.
func (w *Writer) Predict(ctx context.Context, s *dataset.Stream, lend Lend, limit int, f func(answer.Prediction, *dataset.Error) error) error {
	var waiting []dataset.Record
	flush := func() error {
		defer func() { waiting = nil }()
		return w.predict(ctx, waiting, lend, limit, f)
	}
	err := s.Each(ctx, func(r *dataset.Record) error {
		if r.Prompt == nil && r.Err == nil {
			return ErrNoPrompts
		}
		if len(r.Prompt) > w.context {
			r.Err = &dataset.Error{Msg: fmt.Sprintf("the prompt has %d tokens, but %s reads at most %d; shorten it", len(r.Prompt), w.name, w.context)}
		}
		waiting = append(waiting, *r)
		if len(waiting) < round {
			return nil
		}
		return flush()
	})
	if err != nil {
		return err
	}
	return flush()
}

func (w *Writer) predict(ctx context.Context, records []dataset.Record, lend Lend, limit int, f func(answer.Prediction, *dataset.Error) error) error {
	var prompts []nn.Prompt
	for _, r := range records {
		if r.Err == nil {
			prompts = append(prompts, nn.Prompt{Tokens: r.Prompt, Limit: limit})
		}
	}
	var texts []written
	err := lend(func(m heldout.Models) (err error) {
		texts, err = w.write(ctx, m.Engine, m.Trained, prompts)
		return err
	})
	if err != nil {
		return fmt.Errorf("%s: %w", w.name, err)
	}
	for _, r := range records {
		p := answer.Prediction{Record: r.Number, Line: r.Line, ID: r.ID, Kept: r.Kept, Warnings: r.Warnings}
		if r.Err == nil {
			t := texts[0]
			p.Text, p.Tokens, p.Stopped, p.Tools, texts = t.text, t.tokens, t.stopped, string(t.tools), texts[1:]
		}
		if err := f(p, r.Err); err != nil {
			return err
		}
	}
	return nil
}
