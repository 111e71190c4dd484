package datacmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/cli/cliflag"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/profile"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/jobs/resolve"
	"github.com/lockstep-ml/lockstep/internal/storage/remote"
	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/internal/task/tasks"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/outfile"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/internal/userio/wrap"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// NewInit returns the `lockstep init` command.
func NewInit(r job.Reader) *cobra.Command {
	f := jobfile.File{Reader: r}
	var out string
	var force bool
	cmd := &cobra.Command{
		Use:   "init FILE",
		Short: "Write a job file for a table, a folder of images or texts, or a file of chats",
		Long: `Write the job that ` + "`lockstep train FILE`" + ` would run with the same flags, with
comments, to edit. Unedited, it trains a bit-identical model. FILE is a table, a
folder with one subfolder of images or texts per class, the data of a language
model with --model, or a job file with model: auto.`,
		Example: "  lockstep init train.csv --target price --test test.csv --out job.yaml\n  lockstep init photos --out job.yaml\n  lockstep init chats.jsonl --model hf://HuggingFaceTB/SmolLM2-135M-Instruct",
		Args:    cliflag.OneFile,
		RunE: func(cmd *cobra.Command, args []string) error {
			f.Path = args[0]
			if out == "-" { // By convention, "-" means standard output.
				out = ""
			}
			if _, err := os.Stat(out); err == nil && !force {
				return usererr.Usage(fmt.Errorf("%s exists; name another file with --out, or replace it with --force", out))
			}
			return f.WithoutPlaces(initJob(cmd, &f, out))
		},
	}
	cliflag.JobFile(&f, cmd.Flags())
	cliflag.AutoJob(&f, cmd.Flags())
	cliflag.Training(&f, cmd)
	cmd.Flags().StringVarP(&out, "out", "o", "", "job file to write (default: standard output)")
	cmd.Flags().BoolVar(&force, "force", false, "replace an existing job file")
	return cmd
}

// initJob derives a complete job file and writes it to the given output path. If that path is empty, it prints the job
// file instead.
func initJob(cmd *cobra.Command, f *jobfile.File, out string) error {
	spec, _, root, err := f.Load(cmd.Context())
	if err == nil {
		// The input job file is not protected from being overwritten, because --force may complete it in place.
		outputs := outfile.Named("--out", out, outfile.JobFile)
		err = outfile.Guard(cmd.Context(), outputs, outfile.Job("", spec, root), f.Folder(spec, root))
	}
	if err != nil {
		return err
	}
	if !f.Completed && !f.IsData() {
		return usererr.Usage(fmt.Errorf("%s already defines a model; `lockstep init` needs a table, a folder of images or texts, or a job file with `model: auto`", f.Path))
	}
	if err := checkData(cmd.Context(), spec, root); err != nil {
		return usererr.Usage(spec.Explain(err))
	}
	printSideEffects(f.Warnings(), spec)

	if spec, err = movedTo(spec, root, filepath.Dir(out)); err != nil {
		return err
	}
	if spec, err = resolve.TrimAdjust(spec); err != nil {
		return err
	}
	comments := jobComments(f.Table)
	maps.Copy(comments, tasks.Of(spec).Comments)
	text := spec.Commented(comments)
	if out == "" {
		_, err := display.Raw(cmd.OutOrStdout()).Write(text)
		return err
	}
	if err := errors.Join(outfile.Check(out), printTypes(f, cmd.OutOrStdout(), true)); err != nil {
		return err
	}
	if err := outfile.Replace(out, func(w io.Writer) error { _, err := w.Write(text); return err }); err != nil {
		return err
	}
	return display.Text(cmd.OutOrStdout(), fmt.Sprintf("wrote %s; `lockstep train %s` trains it", out, remedy.ShellPath(out)))
}

// checkData looks for the problems of the data that deriving a job does not reveal, as far as that is quick and needs no
// weights of a pretrained model. The job of a language model is derived without reading its records at all. Other jobs
// can have too few records for their splits, which happens only with small data.
func checkData(ctx context.Context, spec *job.Spec, root string) error {
	const smallBytes = 1 << 20
	if len(spec.Pretrained) > 0 {
		return spec.Data.CheckFirstRecord(ctx, root)
	}

	files, err := prepare.LocalFiles(ctx, spec, root)
	if err == nil && files.Within(smallBytes) {
		_, err = resolve.Summary(ctx, spec, root)
	}
	return err
}

// movedTo returns a copy of a job that can be saved in another folder, dir. The job's relative paths currently start
// from root. They are rewritten to start from dir, so that they still refer to the same files.
func movedTo(spec *job.Spec, root, dir string) (*job.Spec, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	var moved []job.Setting
	for field, path := range model.Paths(spec) {
		if filepath.IsAbs(path) || remote.Is(path) {
			continue
		}
		path = filepath.Join(root, path)
		if relative, err := filepath.Rel(dir, path); err == nil {
			path = relative
		}
		moved = append(moved, job.Setting{Path: field, Value: filepath.ToSlash(path)})
	}
	return spec.With(moved...)
}

// jobComments returns the comments for a generated job file, keyed by field path. The table's profile supplies a
// comment for each column, and may be nil.
func jobComments(table *profile.Table) map[string]string {
	comments := map[string]string{
		"name":                   "Written by `lockstep init`. `lockstep validate FILE` checks this job, `lockstep train FILE` trains it.",
		"data":                   "Paths are relative to this file.",
		"data.test":              "measured once, at the end",
		"data.validation":        "measured after every epoch, for early stopping or calibration",
		"data.columns":           "number, category, date, list, id, text, image or ignore",
		"data.inputs":            "what the model reads; to leave a column out, repeat `lockstep init … --force --set data.columns.NAME=ignore`",
		"data.period":            "targets are summed and other numbers averaged, unless combine says otherwise",
		"data.coerce":            "other values in these columns count as missing",
		"data.missing":           "fills in inputs; rows without a target are skipped",
		"data.missing_indicator": "and flags what was filled in",
		"data.unknown":           "an unseen category does not stop a prediction",
		"data.refit":             "after the test, train anew on all rows",
		"calibrate":              "after training, correct the probabilities or intervals",
		"data.normalise":         "the scaling of numbers",
		"model":                  "`lockstep layers` explains each layer. The last takes its size from the target.",
		"schedule":               "warmup is in steps, and at most the fraction max_warmup of the job",
		"optimizer":              "Training. The model is bit-identical on 1 to `lanes` workers.",
		"scale":                  "The plan for these machines keeps the settings that this file names, except those in adjust.",
	}
	if table == nil {
		return comments
	}
	for _, c := range table.Columns {
		comments["data.columns."+c.Name] = clipLine(wrap.Runes, profileValues(c), 60)
	}
	for _, w := range slices.Backward(prepare.TableWarnings(table)) {
		comments["data.columns."+w.Column] = "warning: " + remedy.JobFile.Spell(w.Message)
	}
	return comments
}
