// Package traincmd implements the flags and the output of the training commands: demo, example, train, submit, cv, tune
// and verify. Their logic is in internal/workflow, which the Go API in pkg/lockstep also calls.
package traincmd

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/lockstep-ml/lockstep/internal/cli/cliflag"
	"github.com/lockstep-ml/lockstep/internal/cli/clustercmd"
	"github.com/lockstep-ml/lockstep/internal/cli/datacmd"
	"github.com/lockstep-ml/lockstep/internal/cli/jobview"
	"github.com/lockstep-ml/lockstep/internal/cli/runscmd"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/internal/jobinput/startmodel"
	"github.com/lockstep-ml/lockstep/internal/storage/digest"
	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/internal/submission/runner"
	"github.com/lockstep-ml/lockstep/internal/task"
	"github.com/lockstep-ml/lockstep/internal/task/tasks"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/outfile"
	"github.com/lockstep-ml/lockstep/internal/userio/pipe"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/internal/workflow/training"
	"github.com/lockstep-ml/lockstep/pkg/client"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// trainCommand holds the flags of `lockstep train` and `lockstep demo`.
type trainCommand struct {
	training.Training
	unfinished bool
	trace      string // trace is the file for a profiling timeline, or empty if none was requested.
	asJSON     bool
	corpus     cliflag.Corpus
	parent     attachment
}

// NewTrain returns the `lockstep train` command.
func NewTrain(r job.Reader) *cobra.Command {
	t := trainCommand{Training: training.Training{File: jobfile.File{Reader: r}, On: runner.Target{Reader: r}}}
	cmd := &cobra.Command{
		Use:   "train FILE",
		Short: "Train or fine-tune a model on this machine, from data or a job file",
		Long: `Train a job file: start coordinators and workers as processes on this machine,
submit the job, follow it, download the model, and stop everything. The
measurements and a copy of the model are kept; see ` + "`lockstep runs`" + `.
A terminal shows the epochs of a long training in its progress bar; a pipe or a
file gets a line for each.

After Ctrl-C, a kill or a reboot, the same command continues from the newest
checkpoint, and gives the same model as an uninterrupted training. So does a
changed job that leaves the finished steps as they are, such as one with more
epochs at a constant learning rate. After other changes of the job or its data,
it starts from the beginning, and says how to keep the earlier work.

With --json, progress goes to stderr, and the last line on stdout is one object:
job, state, epochs, steps, repeated_steps, loss, metrics, records_per_second,
weights_sha256, wall_seconds, workers. loss and metrics are those of the model
on the test data or, if there is none, on the validation or the training data.

If the values of a table's column repeat and explain much of the target, as a
patient's id may, a second training measures the model on new values of that
column. Both scores are printed, and the second one is in new_values.

For text embeddings and rerankers, nDCG, MRR and recall before and after training
are printed too, and are in retrieval: on the test data, or on --corpus.` + cliflag.AutoHelp,
		Example: `  lockstep train customers.csv --target churn
  lockstep train sales.csv --target units --time day --by shop --horizon 7
  lockstep train photos/ --out photos.safetensors
  lockstep train chats.jsonl --model hf://HuggingFaceTB/SmolLM2-135M-Instruct
  lockstep train job.yaml --workers 3 --lr 0.01 --epochs 1 --json`,
		Args: cliflag.OneFile,
		RunE: func(cmd *cobra.Command, args []string) error {
			t.File.Path, t.On.ChooseWorkers = args[0], !cmd.Flags().Changed("workers")
			t.Others = []outfile.Output{{Flag: "--trace", Path: t.trace, Kind: outfile.Trace}, {Flag: "--epoch-file", Path: t.parent.epochFile}}
			if err := t.useLaunch(cmd); err != nil {
				return err
			}
			if t.parent.attached {
				return t.executeAttached(cmd)
			}

			t.File.NameByFolder = true
			return t.File.WithoutPlaces(t.execute(cmd.Context(), cmd.OutOrStdout(), cmd.ErrOrStderr()))
		},
	}
	cliflag.JobFile(&t.File, cmd.Flags())
	cliflag.AutoJob(&t.File, cmd.Flags())
	cliflag.Training(&t.File, cmd)
	cliflag.LocalCluster(cmd.Flags(), &t.On.Local, 1, 0)
	cmd.Flags().Lookup("workers").Usage += " (default: as many as suit the job and the cores)"
	cmd.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		if namesRunningCluster(err) {
			return usererr.Usage(usererr.Hint(err, "train starts its own local cluster; to use a running cluster, run `lockstep submit FILE --watch -c HOST:PORT`"))
		}
		if name, _ := cliflag.UnknownFlag(err); name == "hosts" {
			return usererr.Usage(usererr.Hint(err, "put the hosts before the command, as in `lockstep run --hosts a,b,c -- lockstep train FILE`"))
		}
		return cliflag.Usage(cmd, err)
	})
	cmd.Flags().StringVarP(&t.Out, "out", "o", "", "model file to write (default: NAME.safetensors, after the job file's field name or the data)")
	cmd.Flags().BoolVar(&t.WithoutBase, "without-base", false, clustercmd.WithoutBaseUsage)
	cmd.Flags().StringVar(&t.trace, "trace", "", "file to write with a timeline of the last steps (see lockstep trace)")
	t.addResumeFlags(cmd.Flags())
	t.corpus.Add(cmd.Flags())
	t.parent.addFlags(cmd.Flags())
	cliflag.Runs(&t.Runs, cmd.Flags())
	cliflag.JSON(cmd, &t.asJSON)
	return cmd
}

func (t *trainCommand) addResumeFlags(f *pflag.FlagSet) {
	f.BoolVar(&t.Resume.Fresh, "fresh", false, "delete the checkpoint of an interrupted training of this job, and start from the beginning")
	f.BoolVar(&t.unfinished, "unfinished", false, "do not train, but write the model that an interrupted training of this job has reached")
	f.StringVar(&t.Resume.Dir, "checkpoint-dir", "", "folder for the checkpoints from which interrupted trainings continue, or none (default: a folder of this user)")
}

// useLaunch directs the training to the temporary cluster of `lockstep run`, if the command is running inside it. That
// cluster then keeps the checkpoints.
func (t *trainCommand) useLaunch(cmd *cobra.Command) error {
	if err := useLaunch(cmd, &t.On); err != nil || t.On.Launch == nil {
		return err
	}

	t.Resume.Dir = training.NoCheckpoints
	// Always upload the data of a Python script, because its files may be temporary and the job must outlive them.
	if t.parent.attached {
		t.On.Send = "always"
	}
	return nil
}

// execute trains the job and prints the result.
func (t *trainCommand) execute(ctx context.Context, stdout, stderr io.Writer) error {
	t.On.Log, t.On.Started, t.Notes = stderr, runscmd.ServeWhileTraining(t.Runs, stderr), stdout
	if t.asJSON {
		t.Notes = stderr
	}
	// The analysis of a large job's predictions is normally postponed until the run is opened in the web UI. That is
	// not possible for a Python script, whose data may be in temporary files.
	t.ExamineLater = !t.parent.attached
	t.Resume.SaveLast = t.parent.attached
	ctx = digest.With(ctx, t.File.Reader.Decoding.Cache)
	spec, request, err := t.Read(ctx)
	if err != nil {
		return err
	}
	root := request.GetDataRoot()
	if t.unfinished {
		return t.printUnfinished(ctx, spec, request, stdout)
	}
	if !t.On.Remote {
		defer warnOfCopy(ctx, spec, root, stderr)()
	}
	if err := datacmd.PrintTypes(&t.File, t.Notes); err != nil {
		return err
	}
	if err := t.openCorpus(ctx, spec); err != nil {
		return err
	}
	defer t.corpus.Close()
	if t.trace != "" {
		if err := outfile.Check(t.trace); err != nil {
			return err
		}
	}
	// scored holds the scores of a language model's answers. Unlike the model file, it includes examples of answers
	// that training changed.
	var scored *model.HeldOut
	t.Ended = func(ctx context.Context, c *client.Client, j *pb.Job) {
		scored = runner.ScoredAnswers(ctx, c, j)
		if t.trace != "" {
			t.writeTrace(ctx, c, j)
		}
	}
	show := t.Notes
	if t.Resume.Dir != training.NoCheckpoints {
		show = display.SilenceAfter(ctx, show)
	}
	p := jobview.NewProgress(t.File.Reader, show)
	t.Observe, t.Resume.Draining = p.Update, t.awaitSecondInterrupt
	if t.parent.attached { // The parent process shows the progress, so we start neither a progress bar nor the web UI.
		t.Observe, t.On.Started = jobview.ProgressEvents(t.File.Reader, t.parent.pipe, t.Steps.GetWithLosses()), nil
	}

	printed := false
	// Wait for the parent to confirm that it has loaded the result.
	if t.parent.attached {
		t.Confirm = func(ctx context.Context, r *training.Result) error {
			printed = true
			if err := t.printResult(ctx, r, scored, spec, root, stdout); err != nil {
				return err
			}
			return t.parent.awaitLoaded(ctx)
		}
	}

	r, err := t.Run(ctx, spec, request)
	p.Close()
	if err != nil {
		if r != nil && t.asJSON {
			// Ignore the error, because Ctrl-C may also have stopped the process that reads our output.
			_ = t.printJSON(stdout, r)
			return withOutcome(err, r.Last)
		}
		return err
	}
	if printed {
		return nil
	}
	return t.printResult(ctx, r, scored, spec, root, stdout)
}

// printResult prints the result of a successful job, after adding information from the model file. For a language
// model, the caller also passes the scores of its answers. Those scores may be nil.
func (t *trainCommand) printResult(ctx context.Context, r *training.Result, scored *model.HeldOut, spec *job.Spec, root string, stdout io.Writer) error {
	var recorded model.Provenance
	out, err := os.Stat(t.Out)
	// Do not read the model back if --out is a pipe, because the read would block forever.
	readable := err != nil || out.Mode().IsRegular()
	if readable {
		recorded = t.provenance()
	} else if t.Out != os.DevNull {
		display.Warn(t.On.Log, "lockstep: warning: the report omits thresholds, per-series errors and retrieval metrics, because "+
			t.Out+" is not a regular file and the model cannot be read back from it. To see them, give a regular file with --out")
	}

	r.BatchesSHA256 = recorded.BatchesSHA256
	r.HeldOut = cmp.Or(scored, recorded.HeldOut)
	if r.HeldOut != nil {
		r.Warnings = runner.Shortfalls(r.Last, r.HeldOut)
	}
	// Skip the forecast and retrieval metrics when Python trains on a remote cluster. Python does not show them, and
	// this machine may be too small to load the model.
	if readable && (!t.On.Remote || t.On.Launch != nil) {
		r.Series = t.measureSeries(ctx, spec, root)
		r.Retrieval = t.measureRetrieval(ctx, spec, root)
	}
	if t.asJSON {
		return t.printJSON(stdout, r)
	}
	if err := errors.Join(r.Series.Print(stdout), r.Retrieval.Print(stdout), jobview.Conclude(r.Last, stdout, r.HeldOut, r.NewValues, r.Baselines...)); err != nil {
		return err
	}
	fmt.Fprintln(stdout, "model", t.Out)
	return nil
}

func (t *trainCommand) printJSON(stdout io.Writer, result any) error {
	if t.parent.attached {
		return t.parent.pipe.Send(pipe.Event{Result: result})
	}
	return display.JSONLine(stdout, result)
}

func (t *trainCommand) writeTrace(ctx context.Context, c *client.Client, j *pb.Job) {
	if err := clustercmd.WriteTrace(ctx, c, j, t.trace, t.On.Log); err != nil {
		display.Warn(t.On.Log, fmt.Sprint("lockstep: warning: could not write the trace: ", err))
	}
}

// awaitSecondInterrupt is called after the first Ctrl-C. It prints that the workers are saving a checkpoint, and
// returns a context that a second Ctrl-C cancels.
func (t *trainCommand) awaitSecondInterrupt(ctx context.Context) (context.Context, context.CancelFunc) {
	// In "lockstep train | tee log", Ctrl-C also kills tee. Writing to the broken pipe must not kill this process.
	signal.Ignore(syscall.SIGPIPE)
	ctx, end := signal.NotifyContext(ctx, os.Interrupt)
	if display.IsTerminal(t.On.Log) {
		fmt.Fprintln(t.On.Log) // End the line of the progress bar.
	}
	fmt.Fprintln(t.On.Log, "lockstep: finishing the current step and saving a checkpoint; another Ctrl-C stops at once")
	return ctx, end
}

func (t *trainCommand) printUnfinished(ctx context.Context, spec *job.Spec, request *pb.SubmitRequest, out io.Writer) error {
	r, err := t.WriteUnfinished(ctx, spec, request)
	if err != nil {
		return err
	}
	if t.asJSON {
		return t.printJSON(out, r)
	}
	_, err = fmt.Fprintf(out, "unfinished: %d of %d steps; without --unfinished, training continues\nweights sha256:%s\nmodel %s\n", r.Steps, r.Total, r.WeightsSHA256, r.Model)
	return err
}

// provenance returns the training metadata stored in the output model file, without its long lists of numbers. It
// returns the zero value if the file cannot be read.
func (t *trainCommand) provenance() (p model.Provenance) {
	f, err := os.Open(t.Out)
	if err != nil { // The output may be an S3 URL instead of a local file.
		return p
	}
	defer f.Close() // The file is only read, so an error from Close does not matter.
	_, metadata, err := safetensors.ReadHead(f)
	if err != nil || json.Unmarshal([]byte(metadata[startmodel.MetaProvenance]), &p) != nil || p.HeldOut == nil {
		return p
	}
	p.HeldOut.Series = nil // The errors per series are reported in Result.Series instead.
	if scales := p.HeldOut.Anomalies; scales != nil {
		scales.Sample = nil // The sample has thousands of numbers, which would bloat the result.
	}
	return p
}

// measureSeries computes a forecasting model's errors for each time series. It uses the test records or, if there are
// none, the validation records, and returns nil if the job has neither. The model has already been saved, so a failure
// is only a warning.
func (t *trainCommand) measureSeries(ctx context.Context, spec *job.Spec, root string) (r *runner.SeriesReport) {
	data := spec.Data
	if tasks.Of(spec).Reads != task.Series || data.Test.IsZero() && data.Validation.IsZero() {
		return nil
	}
	m, err := model.Open(t.Out, model.Options{Kinds: t.File.Reader.Kinds})
	if err == nil {
		defer m.Close()
		r, err = runner.MeasureSeries(ctx, m, func() (*dataset.Stream, error) { return dataset.StreamHeldOut(data, root, m.Data()) })
		r.BeforeRefit(m)
	}
	if err != nil {
		display.Warn(t.On.Log, fmt.Sprint("lockstep: warning: could not compute the forecast errors of each series: ", err))
	}
	return r
}

// namesRunningCluster reports whether a flag error comes from the addresses of a running cluster, as submit takes them.
// In train, -c does not exist, and --coordinators takes a number.
func namesRunningCluster(err error) bool {
	if unknown, ok := errors.AsType[*pflag.NotExistError](err); ok {
		return strings.HasPrefix(unknown.GetSpecifiedShortnames(), "c")
	}
	invalid, ok := errors.AsType[*pflag.InvalidValueError](err)
	return ok && invalid.GetFlag().Name == "coordinators"
}
