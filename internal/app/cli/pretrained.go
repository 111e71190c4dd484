package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/storage/hub"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
)

// downloads shows the downloads from the hub on out. Call end after the last.
func downloads(out io.Writer) (d prepare.Downloads, end func()) {
	t, current := newTransfer(out, ""), ""
	told := map[string]bool{} // a model may be opened more than once
	d.Notice = func(text string) {
		if !told[text] {
			fmt.Fprintln(out, "lockstep:", text)
		}
		told[text] = true
	}
	d.Progress = func(file string, done, total int64) {
		if what := "downloading " + path.Base(file); file != current {
			t.end()
			t, current = newTransfer(out, what), file
			t.passing = total >= 0 && total < 1<<20
		}
		t.update(done, max(done, total))
	}
	return d, func() { t.end() }
}

// pin downloads the pretrained models of a job, and pins them.
func pin(ctx context.Context, spec *job.Spec, root string, warn io.Writer) (*job.Spec, error) {
	d, end := downloads(warn)
	defer end()
	spec, err := prepare.Pin(ctx, spec, root, d)
	if err != nil && ctx.Err() == nil {
		err = usageError{err}
	}
	return spec, err
}

// resolve returns a job with all settings that "model: auto" or its pretrained models leave open.
func resolve(ctx context.Context, spec *job.Spec, root string, warn io.Writer) (*job.Spec, error) {
	spec, _, err := prepare.Complete(ctx, spec, root)
	if err != nil {
		return nil, usageError{err}
	}
	if spec, err = pin(ctx, spec, root, warn); err != nil || len(spec.Pretrained) == 0 {
		return spec, err
	}
	j, err := prepare.Resolve(ctx, spec, root)
	if err != nil {
		return nil, usageError{err}
	}
	return j.Spec, nil
}

// usesHub reports whether a job has a model from the hub.
func usesHub(spec *job.Spec) bool {
	return !spec.Start.Standalone && slices.ContainsFunc(spec.Pretrained, func(p job.Pretrained) bool { return hub.IsRef(p.Model) })
}

// addColumns adds the flags that name the columns which a published model reads.
func (u *modelUse) addColumns(cmd *cobra.Command, labeled bool) {
	cmd.Flags().StringSliceVar(&u.published.Text, "text", nil, "for a pretrained MODEL or one of embeddings: the column with the text, or the two of a pair (default: text)")
	if u.labeled = labeled; labeled {
		cmd.Flags().StringVar(&u.published.Target, "target", "", "for a pretrained MODEL: the column with the label (default: label)")
	}
}

// isPublished reports whether the model is on the hub or a folder with a config.json, and not a model file.
func (u *modelUse) isPublished() bool {
	_, err := os.Stat(filepath.Join(u.path, "config.json"))
	return hub.IsRef(u.path) || u.path != "" && err == nil
}

// openPublished opens a pretrained model for use without training.
func (u *modelUse) openPublished(ctx context.Context) (*opened, error) {
	if u.job.path != "" || u.split != "" && u.records == "" {
		return nil, usageError{hint{fmt.Errorf("%s is a pretrained model, which has no job", u.path), "--records FILE names the records to apply it to"}}
	}
	use := u.published
	d, end := downloads(u.stderr())
	defer end()
	if use.Model, use.Overrides, use.Downloads = u.path, u.job.overrides, d; u.labeled {
		use.Labeled = u.records
	}
	m, err := model.OpenPretrained(ctx, use, model.Options{Threads: u.threads, ISA: os.Getenv("LOCKSTEP_ISA")})
	var problems job.Problems
	if errors.As(err, &problems) { // their places are in a job that the user has not seen
		err = nil
		for _, p := range problems {
			err = errors.Join(err, errors.New(p.Message))
		}
	}
	if err != nil {
		return nil, usageError{u.explainColumns(err)}
	}
	return &opened{Model: m, use: u}, nil
}

// explainColumns adds the remedy to the error of a published model whose columns a table lacks.
func (u *modelUse) explainColumns(err error) error {
	if err == nil || !u.isPublished() || !strings.Contains(err.Error(), "has no column") {
		return err
	}
	return hint{err, "--text names the column with the text, and eval's --target that with the label"}
}

// compactLayers returns the table of a network with one row for the backbone of each pretrained model.
func compactLayers(spec *job.Spec, rows []nn.Row) (compact []nn.Row) {
	backbone := map[string]*job.Pretrained{}
	for i, p := range spec.Pretrained {
		for _, l := range p.Network.Layers {
			if s, ok := p.Network.Source(l.Name + ".weight"); ok && (s.New || s.Optional) {
				break
			}
			backbone[l.Name] = &spec.Pretrained[i]
		}
	}
	var previous *job.Pretrained
	for _, row := range rows {
		p := backbone[row.Name]
		if p != nil && p == previous {
			row.Params += compact[len(compact)-1].Params
			compact = compact[:len(compact)-1]
		}
		if previous = p; p != nil {
			row.Name, row.Kind = cmp.Or(p.Name, "pretrained"), fmt.Sprintf("%s, %s", p.Network.Family, p.Mode)
		}
		compact = append(compact, row)
	}
	return compact
}

// printResolved prints a job with pretrained models as it will run, without checksums and configurations.
func printResolved(out io.Writer, spec *job.Spec) error {
	if len(spec.Pretrained) == 0 {
		return nil
	}
	var omit []job.Setting
	for _, p := range spec.Pretrained {
		omit = append(omit, job.Setting{Path: p.Path + ".sha256"}, job.Setting{Path: p.Path + ".config"})
	}
	for i := range spec.Data.Tokenizers() {
		omit = append(omit, job.Setting{Path: fmt.Sprintf("data.tokenizers[%d].sha256", i)})
	}
	short, err := spec.With(omit...)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(out, "\nthe job with its defaults:\n  %s\n", strings.ReplaceAll(strings.TrimSpace(string(short.Canonical())), "\n", "\n  "))
	return err
}
