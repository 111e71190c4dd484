package traincmd

import (
	"context"
	"io"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/lockstep-ml/lockstep/internal/app/display"
	"github.com/lockstep-ml/lockstep/internal/app/feed"
	"github.com/lockstep-ml/lockstep/internal/app/jobfile"
	"github.com/lockstep-ml/lockstep/internal/app/runlog"
	"github.com/lockstep-ml/lockstep/internal/app/runner"
	"github.com/lockstep-ml/lockstep/internal/app/training"
	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// attachment holds the hidden flags with which lockstep.train of the Python package runs train and submit.
// Both then print lines of jobview.ProgressJSON and the result of train --json. They serve no web UI, and stop
// the job when standard input ends, as it does if the parent process dies.
//
// With epochFile they print {"epoch": …} after each epoch, and the job waits for the line "continue" or "stop".
// For a job with the field feed they print {"feed": feed.Request}, and read batches as feed.Feeder.ReadFrames does.
type attachment struct {
	attached    bool
	categorical []string
	epochFile   string
	stateFile   string
}

func (a *attachment) addFlags(f *pflag.FlagSet) {
	f.BoolVar(&a.attached, "attached", false, "print the progress as JSON, and stop when standard input ends")
	f.StringArrayVar(&a.categorical, "categorical", nil, "with --attached: a column that is categorical in its DataFrame")
	f.StringVar(&a.epochFile, "epoch-file", "", "with --attached: write the weights here after each epoch, and wait for a line")
	f.Lookup("attached").Hidden, f.Lookup("categorical").Hidden, f.Lookup("epoch-file").Hidden = true, true, true
	f.StringVar(&a.stateFile, "optimizer-file", "", "with --attached: write the optimizer's last state here, or add its state to each epoch file")
	f.Lookup("optimizer-file").Hidden = true
}

// submit trains on a running cluster, which keeps the run and the checkpoints.
func (a attachment) submit(cmd *cobra.Command, f jobfile.File, on runner.Target, out string, fresh bool) error {
	t := trainCommand{parent: a, Training: training.Training{File: f, On: on, Out: out, Runs: runlog.None, Resume: training.Resumption{Dir: training.NoCheckpoints, Fresh: fresh}}}
	return t.executeAttached(cmd)
}

func (t *trainCommand) executeAttached(cmd *cobra.Command) error {
	signal.Ignore(syscall.SIGPIPE) // there is a checkpoint to save after the parent has died
	ctx, cancel := context.WithCancel(cmd.Context())
	defer cancel()
	t.Feeder = feed.New(func(r feed.Request) {
		_ = display.JSONLine(cmd.OutOrStdout(), map[string]feed.Request{"feed": r}) // if the reader is gone, standard input ends too
	}, cmd.ErrOrStderr())
	lines := make(chan string, 1)
	go func() { // a read cannot be interrupted, so this may end only with the process
		defer cancel()
		t.Feeder.ReadFrames(cmd.InOrStdin(), func(line string) {
			select {
			case lines <- line:
			default: // it answers nothing
			}
		})
	}()
	if t.parent.epochFile != "" {
		t.Supervisor = &training.Supervisor{File: t.parent.epochFile, Decide: askParent(cmd.OutOrStdout(), lines)}
	}
	if spec, _, err := t.File.Decode(); err == nil { // execute reports the error
		if types := intake.AsCategories(spec, t.parent.categorical); types != "" {
			t.File.Overrides = append(t.File.Overrides, types)
		}
	}
	t.OptimizerFile = t.parent.stateFile
	t.asJSON = true
	return t.File.WithoutPlaces(t.execute(ctx, cmd.OutOrStdout(), cmd.ErrOrStderr()))
}

// askParent returns Supervisor.Decide for the parent process.
func askParent(out io.Writer, answers <-chan string) func(context.Context, *pb.EpochResult) (bool, error) {
	return func(ctx context.Context, e *pb.EpochResult) (bool, error) {
		_ = display.JSONLine(out, map[string]jobjson.Epoch{"epoch": jobjson.EpochOf(e)}) // if the reader is gone, standard input ends too
		select {
		case answer := <-answers:
			return answer == "stop", nil
		case <-ctx.Done():
			return false, ctx.Err()
		}
	}
}
