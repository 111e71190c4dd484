package modelcmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/domain/finding"
	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/internal/storage/hub"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// addColumns adds the flags that select the input columns of a pretrained model or a language model.
func (u *modelUse) addColumns(cmd *cobra.Command, labeled bool) {
	cmd.Flags().StringSliceVar(&u.published.Text, "text", nil, "for a pretrained MODEL or one of embeddings: the column with the text, or the two of a pair (default: text, or the column of the anchors)")
	cmd.Flags().StringVar(&u.promptColumn, "prompt-column", "", "for a language model: the column or key of the prompts (default: as in training, or prompt)")
	u.labeled = labeled
	if labeled {
		cmd.Flags().StringVar(&u.answerColumn, "answer-column", "", "for a language model: the column or key of the answers (default: as in training, or completion)")
		cmd.Flags().StringVar(&u.published.Target, "target", "", "for a pretrained MODEL: the column with the label (default: label)")
	}
}

// columnOverrides translates --prompt-column and --answer-column into overrides of the job's fields.
func (u *modelUse) columnOverrides() (overrides []string) {
	if u.promptColumn != "" {
		overrides = append(overrides, fmt.Sprintf("data.prompt=%q", u.promptColumn))
	}
	if u.answerColumn != "" {
		overrides = append(overrides, fmt.Sprintf("data.answer=%q", u.answerColumn))
	}
	return overrides
}

// isPublished reports whether the model is in Hugging Face format instead of a lockstep model file. That is the case
// for an hf:// reference, and for a local folder with a model or an adapter.
func (u *modelUse) isPublished() bool {
	_, err := os.Stat(filepath.Join(u.path, "config.json"))
	if err != nil {
		_, err = os.Stat(filepath.Join(u.path, pretrained.AdapterConfig))
	}
	return hub.IsRef(u.path) || u.path != "" && err == nil
}

// openPublished opens a pretrained model for use without training.
func (u *modelUse) openPublished(ctx context.Context) (*opened, error) {
	if u.job.Path != "" || u.split != "" && u.records == "" {
		return nil, usererr.Usage(usererr.Hint(fmt.Errorf("%s is a pretrained model, so it cannot be used with --job or --data, and has no data of its own", u.path),
			"give the input records with --records FILE"))
	}
	use := u.published
	d, end := display.Downloads(u.stderr())
	defer end()
	use.Model, use.Overrides, use.Downloads = u.path, u.job.Overrides, d
	use.Cache = u.job.Reader.Decoding.Cache
	if u.labeled {
		use.Labeled = u.records
	}
	m, err := model.OpenPretrained(ctx, use, u.options())
	var problems job.Problems
	// Remove the line and column numbers from the errors, because they refer to a generated job file that the user has
	// never seen.
	if errors.As(err, &problems) {
		err = nil
		for _, p := range problems {
			err = errors.Join(err, finding.Finding{Kind: p.Finding.Kind, Problem: p.Message})
		}
	}
	if err != nil {
		return nil, usererr.Usage(u.explainColumns(err, false))
	}
	u.notePrompts(m)
	return &opened{Model: m, use: u}, nil
}

// explainColumns adds a hint about --text to an error that reports a missing column. It does so only for pretrained
// models and embedding models, whose columns that flag selects.
func (u *modelUse) explainColumns(err error, embeds bool) error {
	switch {
	case !errors.Is(err, finding.NoColumn):
		return err
	case u.isPublished():
		return usererr.Hint(err, "name the text column with --text and, for eval, the label column with --target")
	case embeds:
		return usererr.Hint(err, "name the text column with --text")
	}
	return err
}
