package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"runtime"
	"runtime/debug"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/lockstep-ml/lockstep/internal/app/config"
	"github.com/lockstep-ml/lockstep/internal/app/localcluster"
	"github.com/lockstep-ml/lockstep/pkg/client"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// training trains one job on a temporary cluster.
type training struct {
	file          jobFile
	cluster       localcluster.Config
	out           string // model file; "" means the job's name with .safetensors
	asJSON        bool
	trace         string // file for a timeline; empty if there is to be none
	runs          runsFolder
	resume        resumption
	chooseWorkers bool                // --workers was not given
	example       bool                // the job file is a temporary copy
	baselines     []*dataset.Baseline // of an automatic job
	series        *seriesReport       // of a forecaster
}

func newTrain(r job.Reader) *cobra.Command {
	t := training{file: jobFile{reader: r}}
	cmd := &cobra.Command{
		Use:   "train FILE",
		Short: "Train a job file or a table on a temporary cluster on this machine",
		Long: `Train a job file: start coordinators and workers as processes on this machine,
submit the job, follow it, download the model, and stop everything. The
measurements and a copy of the model are kept; see ` + "`lockstep runs`" + `.

After Ctrl-C, a kill or a reboot, the same command continues from the newest
checkpoint, and gives the same model as an uninterrupted training. If the job or
its data have changed, it starts from the beginning and says so.

With --json, progress goes to stderr, and the last line on stdout is one object:
job, state, epochs, steps, loss, metrics, records_per_second, weights_sha256,
wall_seconds, workers. loss and metrics are those of the model on the test data
or, if there is none, on the validation data or the training data.` + autoHelp,
		Example: "  lockstep train customers.csv --target churn\n  lockstep train examples/digits/job.yaml --workers 2\n  lockstep train job.yaml --workers 3 --set epochs=1 --json",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			t.file.path, t.chooseWorkers = args[0], !cmd.Flags().Changed("workers")
			return t.file.withoutPlaces(t.run(cmd.Context(), cmd.OutOrStdout(), cmd.ErrOrStderr()))
		},
	}
	t.file.addFlags(cmd.Flags())
	t.file.addAutoFlags(cmd.Flags())
	addClusterFlags(cmd.Flags(), &t.cluster, 1, 0)
	cmd.Flags().Lookup("workers").Usage += " (default: as many as suit the job and the cores)"
	cmd.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		if text := err.Error(); strings.Contains(text, "'c' in -c") || strings.Contains(text, `"--coordinators" flag`) {
			return usageError{hint{err, "train starts a cluster of its own; `lockstep submit FILE --watch -c HOST:PORT` uses one that runs"}}
		}
		return usage(cmd, err)
	})
	cmd.Flags().StringVarP(&t.out, "out", "o", "", "model file to write (default: the job's name.safetensors)")
	cmd.Flags().StringVar(&t.trace, "trace", "", "file to write with a timeline of the last steps (see lockstep trace)")
	t.resume.addFlags(cmd.Flags())
	t.runs.addFlag(cmd.Flags())
	addJSON(cmd, &t.asJSON)
	return cmd
}

func addClusterFlags(f *pflag.FlagSet, c *localcluster.Config, coordinators, workers int) {
	f.IntVar(&c.Coordinators, "coordinators", coordinators, "number of coordinators; with 3, one may fail")
	config.Rename(f.Lookup("coordinators"), "coordinator-count") // for others it lists addresses
	f.IntVarP(&c.Workers, "workers", "n", workers, "number of workers")
	f.IntVar(&c.Threads, "threads", 0, "threads per worker (default: all cores, divided among the workers)")
}

// run trains the job, downloads the model and prints the result. It stops the cluster at the
// end, and when ctx ends.
func (t *training) run(ctx context.Context, stdout, stderr io.Writer) error {
	began := time.Now()
	t.file.reader.Decoding.Threads = t.cluster.DecoderThreads()
	spec, request, err := t.file.read(ctx)
	if err != nil {
		return err
	}
	if t.resume.unfinished {
		return t.writeUnfinished(ctx, spec, request.GetDataRoot(), stdout, stderr)
	}
	show := stdout
	if t.asJSON {
		show = stderr
	}
	if err := t.file.printTypes(show); err != nil {
		return err
	}
	if t.out == "" {
		t.out = defaultModelFile(spec.Name, spec, request.GetDataRoot(), stderr)
	}
	if err := t.countWorkers(ctx, spec, request.GetDataRoot(), stderr); err != nil {
		return err
	}
	debug.FreeOSMemory() // this process allocates little from now on, so the garbage of reading the data would stay
	if err := errors.Join(checkModel(ctx, t.out), t.checkTrace()); err != nil {
		return err
	}
	if err := t.resume.open(ctx, t.file.path, spec, request.GetDataRoot(), stderr); err != nil {
		return err
	}
	j, err := t.train(ctx, spec.Name, request, show, stderr)
	succeeded := err == nil && j.GetState() == pb.JobState_JOB_STATE_SUCCEEDED
	advice := t.resume.close(succeeded, stderr)
	if succeeded {
		t.measureSeries(ctx, spec.Data, request.GetDataRoot(), stderr)
	} else if ctx.Err() != nil && t.resume.kept != nil {
		return t.printInterruption(stdout, j, time.Since(began), advice)
	}
	if err == nil {
		err = t.printResult(stdout, j, time.Since(began))
	}
	if err != nil && advice != "" {
		return hint{err, advice}
	}
	return err
}

// train runs the job on a cluster of its own, records the run, and writes the model if the job succeeds.
func (t *training) train(ctx context.Context, name string, request *pb.SubmitRequest, show, warn io.Writer) (j *pb.Job, err error) {
	var kept string
	err = withCluster(ctx, t.resume.configure(t.cluster), warn, func(running context.Context, c *client.Client, cluster *localcluster.Cluster) error {
		defer t.runs.show(running, warn)()
		k := t.record(name, warn)
		if j, err = t.follow(ctx, running, c, cluster, request, show, k); ctx.Err() != nil {
			k.interrupt(ctx, c, j)
			return ctx.Err()
		}
		if err != nil || j.GetState() != pb.JobState_JOB_STATE_SUCCEEDED {
			k.end(running, c, j, "")
			return err
		}
		err = download(running, c, j.GetId(), t.out)
		model := k.keepModel(running, c, j.GetId())
		if err == nil {
			model = cmp.Or(model, t.out)
		} else if ctx.Err() == nil {
			kept = rescueModel(model, cluster, j.GetWeightsSha256())
		}
		k.end(running, c, j, model)
		return err
	})
	if kept != "" {
		return j, hint{err, kept}
	}
	return j, err
}

// record begins the run of this training, or goes on with it.
func (t *training) record(name string, warn io.Writer) *runLog {
	if k := t.runs.resume(t.resume.run(), warn); k != nil {
		return k
	}
	path := t.file.path
	if t.example || t.file.isData() {
		path = ""
	}
	return t.runs.keep(name, path, t.file.overrides, warn)
}

// printInterruption returns the error of a training that can be continued. With --json, it also prints a result.
func (t *training) printInterruption(stdout io.Writer, j *pb.Job, took time.Duration, advice string) error {
	if t.asJSON {
		r := newResult(j, t.cluster.Workers, took)
		r.State, r.Steps, r.ContinuedFrom = "interrupted", t.resume.kept.Step(), t.resume.from
		_ = jsonLine(stdout, r) // Ctrl-C may have ended the reader
	}
	return interruption{errors.New(cmp.Or(advice, "no step is saved yet, so the same command starts from the beginning"))}
}

// countWorkers chooses the number of workers, unless the user has, and their threads.
func (t *training) countWorkers(ctx context.Context, spec *job.Spec, root string, warn io.Writer) (err error) {
	ctx, end := showReading(ctx, warn)
	defer end()
	var resolved *prepare.Job
	if len(spec.Pretrained) > 0 || t.file.completed { // here, mistakes have their lines in the job file
		if resolved, err = prepare.Resolve(ctx, spec, root); err != nil {
			return usageError{err}
		}
		if spec = resolved.Spec; t.file.completed {
			t.baselines = resolved.Baselines()
		}
	}
	if t.chooseWorkers {
		t.cluster.Workers = fastestWorkers(ctx, spec, root, t.cluster.Threads, resolved)
	}
	if t.cluster.Workers < 1 {
		return usageError{fmt.Errorf("--workers %d: a job needs at least one", t.cluster.Workers)}
	}
	if active := min(spec.Lanes, spec.Workers.Max); t.cluster.Workers > active && t.cluster.Threads == 0 { // idle workers need no cores
		t.cluster.Threads = max(runtime.GOMAXPROCS(0)/active, 1)
	}
	return nil
}

// printResult prints how the job ended, and returns an error unless it succeeded.
func (t *training) printResult(stdout io.Writer, j *pb.Job, took time.Duration) error {
	if t.asJSON {
		r := newResult(j, t.cluster.Workers, took)
		r.Baselines, r.Series, r.ContinuedFrom = t.baselines, t.series, t.resume.from
		if err := jsonLine(stdout, r); err != nil {
			return err
		}
		return outcome(j)
	}
	if err := errors.Join(t.series.print(stdout), conclude(j, stdout, t.baselines...)); err != nil {
		return err
	}
	fmt.Fprintln(stdout, "model", t.out)
	return nil
}

// follow submits the job and watches it until it ends. interrupt ends with Ctrl-C, and ctx also if the cluster fails.
func (t *training) follow(interrupt, ctx context.Context, c *client.Client, cluster *localcluster.Cluster, request *pb.SubmitRequest, show io.Writer, k *runLog) (j *pb.Job, err error) {
	answer, err := submitJob(ctx, c, request, k.warn)
	if err != nil {
		return nil, err
	}
	for _, note := range answer.GetNotes() {
		fmt.Fprintln(show, note)
	}
	id := answer.GetJobId()
	if err := t.resume.began(ctx, c, t.file.reader, id, cluster, k); err != nil {
		return nil, err
	}
	k.describe(ctx, c, id)
	if t.resume.kept == nil {
		j, err = watch(ctx, c, t.file.reader, id, show, k.update)
	} else {
		check := func(_ *pb.Job, points []*pb.StepPoint) { t.resume.check(k.warn, points) }
		drainOnInterrupt(interrupt, ctx, c, id, cluster, k.warn, func(ctx context.Context) {
			j, err = watch(ctx, c, t.file.reader, id, untilDone{show, interrupt}, k.update, check)
		})
	}
	if err == nil && t.trace != "" && ctx.Err() == nil {
		if err := writeTrace(ctx, c, j, t.trace, k.warn); err != nil {
			fmt.Fprintln(k.warn, "lockstep: warning: there is no trace:", err)
		}
	}
	return j, err
}

// checkTrace returns an error if the timeline could not be written.
func (t *training) checkTrace() error {
	if t.trace == "" {
		return nil
	}
	return checkOut(t.trace)
}
