package modelcmd

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/storage/hub"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// addScoring adds the flags that control how `lockstep eval` scores a language model's answers.
func addScoring(cmd *cobra.Command, s *model.Scoring) {
	cmd.Flags().IntVar(&s.Records, "answers", 100, "let a language model answer a random sample of this many records, and score the answers; 0 for none")
	cmd.Flags().IntVar(&s.MaxTokens, "length", 0, "maximum number of tokens of such an answer (default: twice the expected answer's, and 32 more)")
}

// scoreAnswers lets a language model answer a sample of the records, and scores the answers. It returns nil for other
// models, or if --answers is 0.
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
			// Only warn if the model from before training cannot be opened. The trained model's scores are useful even
			// without that comparison.
			if err != nil && ctx.Err() == nil {
				fmt.Fprintln(o.use.stderr(), "lockstep: warning: the scores are not compared with those of the model before training:", err)
				return nil, nil
			}
			return start, err
		}
	}
	return o.ScoreAnswers(ctx, records, s)
}

// openStart opens the model from which training started. With --job, these are the job's initial weights. Otherwise it
// is the Hugging Face model that the model file refers to.
func (o *opened) openStart(ctx context.Context) (*model.Model, error) {
	u, spec := *o.use, o.TrainingJob()
	switch {
	case u.job.Path != "":
		u.path = ""
	case spec != nil && spec.StartsAsPublished() && hub.IsRef(spec.Pretrained[0].Model):
		u.path, u.job.Overrides = spec.Pretrained[0].Model, nil
	default:
		return nil, fmt.Errorf("cannot find the model that %s was fine-tuned from; give the job file that it was trained with, using --job FILE", u.path)
	}
	start, err := u.open(ctx)
	if err != nil {
		return nil, err
	}
	return start.Model, nil
}
