package traincmd

import (
	"context"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/cli/cliflag"
	"github.com/lockstep-ml/lockstep/internal/cli/datacmd"
	"github.com/lockstep-ml/lockstep/internal/cli/modelcmd"
	"github.com/lockstep-ml/lockstep/internal/cli/runscmd"
	"github.com/lockstep-ml/lockstep/internal/node/localcluster"
	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/internal/submission/runner"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/outfile"
	"github.com/lockstep-ml/lockstep/internal/workflow/crossval"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

const cvHelp = `Run a k-fold cross-validation: train the job once per fold, and print each fold's
test results, and their mean and standard deviation beside the baseline.

The folds divide the training data of a table, arrays or a folder of images, and replace
the job's test set. Every record is tested exactly once. Folds are stratified for
classes, and keep groups together if the job splits by group. If it splits by
time, each fold tests a later period and trains on all earlier rows.
Preprocessing is fitted per fold.

If the values of a column repeat and explain much of the target, each fold is
trained again with folds of those values, which gives a score for new values.

The jobs run on a temporary cluster on this machine or, with -c, on a running one.
--out writes the out-of-fold predictions as predict does, with a column fold.

With --json, progress goes to stderr, and stdout has one object: folds (each as
from train --json, with fold, train_records, test_records and test, the job's
data.test), loss, metrics, baselines and new_values (each with mean and std).`

// cvCommand holds the flags of `lockstep cv`, which runs a cross-validation.
type cvCommand struct {
	crossval.CrossValidation
	predict modelcmd.FoldPredictions
	asJSON  bool
}

// NewCV returns the `lockstep cv` command.
func NewCV(r job.Reader) *cobra.Command {
	v := cvCommand{CrossValidation: crossval.CrossValidation{File: jobfile.File{Reader: r}, On: runner.Target{Reader: r, Local: localcluster.Config{Coordinators: 1}}}}
	cmd := &cobra.Command{
		Use:     "cv FILE",
		Short:   "Cross-validate a job file or a table",
		Long:    cvHelp + cliflag.AutoHelp,
		Example: "  lockstep cv customers.csv --target churn\n  lockstep cv visits.csv --target cost --split-group patient\n  lockstep cv job.yaml --folds 10 --out predictions.csv --keep id",
		Args:    cliflag.OneFile,
		RunE: func(cmd *cobra.Command, args []string) error {
			v.File.Path, v.On.ChooseWorkers = args[0], !cmd.Flags().Changed("workers")
			if err := useLaunch(cmd, &v.On); err != nil {
				return err
			}
			return v.File.WithoutPlaces(v.execute(cmd.Context(), cmd.OutOrStdout(), cmd.ErrOrStderr()))
		},
	}
	f := cmd.Flags()
	f.IntVarP(&v.Count, "folds", "k", 5, "number of folds")
	cliflag.JobFile(&v.File, f)
	cliflag.AutoJob(&v.File, f)
	cliflag.Training(&v.File, cmd)
	f.Lookup("test").Hidden = true
	f.IntVarP(&v.On.Local.Workers, "workers", "n", 0, "number of workers on this machine (default: as many as suit the job and the cores)")
	f.IntVar(&v.On.Local.Threads, "threads", 0, "threads per worker (default: all cores, divided among the workers)")
	cliflag.FollowingSession(&v.On.Session, f)
	v.On.Session.Coordinators = nil
	f.Lookup("coordinators").DefValue = "[]"
	cliflag.Upload(&v.On.Send, f)
	v.predict.AddFlags(f)
	cliflag.Runs(&v.Runs, f)
	cliflag.JSON(cmd, &v.asJSON)
	return cmd
}

// execute checks all folds, trains them, and prints the summary.
func (v *cvCommand) execute(ctx context.Context, stdout, stderr io.Writer) error {
	if err := v.predict.Check(); err != nil {
		return err
	}
	v.On.Remote, v.On.Log, v.On.Started = len(v.On.Session.Coordinators) > 0, stderr, runscmd.ServeWhileTraining(v.Runs, stderr)
	spec, root, err := v.Read(ctx)
	if err == nil {
		err = outfile.Guard(ctx, v.predict.Outputs(), outfile.Job(v.File.Path, spec, root), v.File.Folder(spec, root))
	}
	if err != nil {
		return err
	}
	show := stdout
	if v.asJSON {
		show = stderr
	}
	if err := datacmd.PrintTypes(&v.File, show); err != nil {
		return err
	}
	if v.predict.File() != "" {
		if v.Models, err = os.MkdirTemp("", "lockstep-cv-"); err != nil {
			return err
		}
		defer os.RemoveAll(v.Models)
	}
	v.Check, v.Finished = v.predict.CheckKept, func(f *crossval.Fold) { fmt.Fprintln(show, foldLine(f, v.Count)) }
	folds, err := v.Plan(ctx, spec, root)
	if err != nil {
		return err
	}
	fmt.Fprintln(show, describeFolds(folds))
	summary, err := v.Run(ctx, folds, root)
	if err == nil {
		err = printFolds(summary, stdout, v.asJSON)
	}
	if err != nil || v.predict.File() == "" {
		return err
	}
	if err := v.predict.Save(ctx, &v.CrossValidation, folds, root); err != nil {
		return err
	}
	return display.Text(show, "predictions "+v.predict.File())
}
