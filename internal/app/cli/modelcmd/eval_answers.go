package modelcmd

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/storage/hub"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// addScoring adds the flags of eval for the answers of a language model.
func addScoring(cmd *cobra.Command, s *model.Scoring) {
	cmd.Flags().IntVar(&s.Records, "answers", 100, "let a language model answer a random sample of this many records, and score the answers; 0 for none")
	cmd.Flags().IntVar(&s.MaxTokens, "length", 0, "maximum number of tokens of such an answer (default: twice the expected answer's, and 32 more)")
}

// scoreAnswers returns the scores of a language model's answers, or nil.
func (o *opened) scoreAnswers(ctx context.Context, s model.Scoring) (*model.Answers, error) {
	if !o.Writes() || s.Records == 0 {
		return nil, nil
	}
	records, err := o.labelledStream()
	if err != nil {
		return nil, err
	}
	if o.file != nil {
		s.Start = func() (*model.Model, error) {
			start, err := o.openStart(ctx)
			if err != nil && ctx.Err() == nil { // the model's own scores are worth having
				fmt.Fprintln(o.use.stderr(), "lockstep: warning: the start model is left out:", err)
				return nil, nil
			}
			return start, err
		}
	}
	return o.ScoreAnswers(ctx, records, s)
}

// openStart opens the model that training started from: that of --job, or else the one on the hub that the file names.
func (o *opened) openStart(ctx context.Context) (*model.Model, error) {
	u, spec := *o.use, o.TrainingJob()
	switch {
	case u.job.Path != "":
		u.path = ""
	case spec != nil && spec.StartsAsPublished() && hub.IsRef(spec.Pretrained[0].Model):
		u.path, u.job.Overrides = spec.Pretrained[0].Model, nil
	default:
		return nil, fmt.Errorf("%s does not say where it is; add --job FILE", u.path)
	}
	start, err := u.open(ctx)
	if err != nil {
		return nil, err
	}
	return start.Model, nil
}
