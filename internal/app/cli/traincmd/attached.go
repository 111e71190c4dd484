package traincmd

import (
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/lockstep-ml/lockstep/internal/app/jobfile"
	"github.com/lockstep-ml/lockstep/internal/app/localcluster"
	"github.com/lockstep-ml/lockstep/internal/app/runlog"
	"github.com/lockstep-ml/lockstep/internal/app/runner"
	"github.com/lockstep-ml/lockstep/internal/app/training"
	"github.com/lockstep-ml/lockstep/internal/intake"
)

// attachment holds the hidden flags with which lockstep.train of the Python package runs train and submit.
// Both then print lines of jobview.ProgressJSON and the result of train --json. They serve no web UI, and stop
// the job when standard input ends, as it does if the parent process dies.
type attachment struct {
	attached    bool
	categorical []string
}

func (a *attachment) addFlags(f *pflag.FlagSet) {
	f.BoolVar(&a.attached, "attached", false, "print the progress as JSON, and stop when standard input ends")
	f.StringArrayVar(&a.categorical, "categorical", nil, "with --attached: a column that is categorical in its DataFrame")
	f.Lookup("attached").Hidden, f.Lookup("categorical").Hidden = true, true
}

// submit trains on a running cluster, which keeps the run and the checkpoints.
func (a attachment) submit(cmd *cobra.Command, f jobfile.File, on runner.Target, out string) error {
	t := trainCommand{parent: a, Training: training.Training{File: f, On: on, Out: out, Runs: runlog.None, Resume: training.Resumption{Dir: training.NoCheckpoints}}}
	return t.executeAttached(cmd)
}

func (t *trainCommand) executeAttached(cmd *cobra.Command) error {
	signal.Ignore(syscall.SIGPIPE) // there is a checkpoint to save after the parent has died
	ctx, cancel := localcluster.UntilEOF(cmd.Context(), cmd.InOrStdin())
	defer cancel()
	if spec, _, err := t.File.Decode(); err == nil { // execute reports the error
		if types := intake.AsCategories(spec, t.parent.categorical); types != "" {
			t.File.Overrides = append(t.File.Overrides, types)
		}
	}
	t.asJSON = true
	return t.File.WithoutPlaces(t.execute(ctx, cmd.OutOrStdout(), cmd.ErrOrStderr()))
}
