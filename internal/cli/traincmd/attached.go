package traincmd

import (
	"context"
	"encoding/json"
	"fmt"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/lockstep-ml/lockstep/internal/history/runlog"
	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/internal/submission/feed"
	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/internal/submission/runner"
	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/pipe"
	"github.com/lockstep-ml/lockstep/internal/workflow/training"
	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// attachment holds the hidden flags that the Python package passes when it runs train or submit as a child process.
// Such an attached command serves no web UI, and communicates with its parent process through the protocol of package
// pipe.
type attachment struct {
	attached    bool
	categorical []string
	epochFile   string
	stateFile   string
	steps       string
	follows     string
	wantsPlan   bool

	pipe   *pipe.Pipe    // pipe is the connection to the parent process. It is nil unless the command is attached.
	loaded chan struct{} // loaded is closed when the parent process confirms that it has loaded the result.
}

func (a *attachment) addFlags(f *pflag.FlagSet) {
	f.BoolVar(&a.attached, "attached", false, "print the progress as JSON, and stop when standard input ends")
	f.StringArrayVar(&a.categorical, "categorical", nil, "with --attached: a column that is categorical in its DataFrame")
	f.StringVar(&a.epochFile, "epoch-file", "", "with --attached: write the weights here after each epoch, and wait for a line")
	f.Lookup("attached").Hidden, f.Lookup("categorical").Hidden, f.Lookup("epoch-file").Hidden = true, true, true
	f.StringVar(&a.stateFile, "optimizer-file", "", "with --attached: write the optimizer's last state here, or add its state to each epoch file")
	f.StringVar(&a.steps, "step-callbacks", "", "with --attached: the message StepCallbacks, as JSON")
	f.Lookup("optimizer-file").Hidden, f.Lookup("step-callbacks").Hidden = true, true
	f.BoolVar(&a.wantsPlan, "announce-plan", false, "with --attached: report what the field scale has chosen")
	f.Lookup("announce-plan").Hidden = true
	f.StringVar(&a.follows, "follows", "", "with --attached: the event link of the job that this one continues, or {}, as JSON")
	f.Lookup("follows").Hidden = true
}

// submit trains a job on a running cluster for the parent process. No run or checkpoint is stored locally, because the
// cluster keeps them.
func (a attachment) submit(cmd *cobra.Command, f jobfile.File, on runner.Target, out string, fresh bool) error {
	t := trainCommand{parent: a, Training: training.Training{File: f, On: on, Out: out, Runs: runlog.None, Resume: training.Resumption{Dir: training.NoCheckpoints, Fresh: fresh}}}
	return t.executeAttached(cmd)
}

// executeAttached trains a job on behalf of a parent process, which receives the progress and may supply batches and
// callbacks.
func (t *trainCommand) executeAttached(cmd *cobra.Command) error {
	t.parent.pipe = pipe.Of(cmd.ErrOrStderr())
	if t.parent.pipe == nil {
		return pipe.ErrOldParent
	}

	// If the parent dies, writing to it must not kill this process, which still has to save a checkpoint.
	signal.Ignore(syscall.SIGPIPE)
	t.File.Log, t.On.Session.Log = cmd.ErrOrStderr(), cmd.ErrOrStderr()
	ctx, end := context.WithCancelCause(cmd.Context())
	defer end(nil)

	if t.parent.steps != "" {
		t.Steps = &pb.StepCallbacks{}
		if err := protojson.Unmarshal([]byte(t.parent.steps), t.Steps); err != nil {
			return fmt.Errorf("--step-callbacks: %w; the Python package and the lockstep executable must be of the same release", err)
		}
	}

	if t.parent.follows != "" {
		t.Linked = func(l training.Link) { _ = t.parent.pipe.Send(pipe.Event{Link: l}) }
		if err := json.Unmarshal([]byte(t.parent.follows), &t.Follows); err != nil {
			return fmt.Errorf("--follows: %w; the Python package and the lockstep executable must be of the same release", err)
		}
	}

	t.Feeder = feed.New(func(r feed.Request) { _ = t.parent.pipe.Send(pipe.Event{Feed: r}) }, cmd.ErrOrStderr())
	t.Feeder.Callbacks = t.Steps
	t.parent.loaded = make(chan struct{})
	stops := make(chan bool, 1)
	go func() { // A read from standard input cannot be interrupted, so this goroutine may run until the process exits.
		switch pipe.Read(cmd.InOrStdin(), t.Feeder, stops) {
		case pipe.Cancelled:
			end(nil)
		case pipe.Failed:
			end(runner.ErrScriptFailed)
		case pipe.Loaded:
			close(t.parent.loaded)
		case pipe.Left:
			end(runner.ErrDetached)
		}
	}()
	if t.parent.wantsPlan {
		t.Planned = t.parent.announcePlan
	}
	if t.parent.epochFile != "" {
		t.Supervisor = &training.Supervisor{File: t.parent.epochFile, Decide: askParent(t.parent.pipe, stops)}
	}

	if spec, _, err := t.File.Decode(); err == nil { // Ignore a decoding error here, because execute reports it.
		if types := intake.AsCategories(spec, t.parent.categorical); types != "" {
			t.File.Overrides = append(t.File.Overrides, types)
		}
	}
	t.OptimizerFile = t.parent.stateFile
	t.asJSON = true
	return t.File.WithoutPlaces(t.execute(display.ForPython(ctx), cmd.OutOrStdout(), cmd.ErrOrStderr()))
}

// announcePlan sends the batch size, step count, learning rate and warmup that were chosen for a job to the parent
// process.
func (a *attachment) announcePlan(spec *job.Spec, stepsPerEpoch int) {
	steps, _ := spec.Length(stepsPerEpoch)
	_ = a.pipe.Send(pipe.Event{Plan: &pipe.Plan{
		GlobalBatch: spec.GlobalBatch, Steps: steps, StepsPerEpoch: stepsPerEpoch,
		LR: spec.Net.Optimizer.Fields["lr"], Warmup: spec.Net.Schedule.Fields["warmup"],
	}})
}

// awaitLoaded asks the parent process to load the result. It waits until the parent confirms that, or goes away.
func (a *attachment) awaitLoaded(ctx context.Context) error {
	_ = a.pipe.Send(pipe.Event{Load: true})
	select {
	case <-a.loaded:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// withOutcome tags the error of a failed or cancelled job with the matching error kind for the parent process.
func withOutcome(err error, j *pb.Job) error {
	switch j.GetState() {
	case pb.JobState_JOB_STATE_FAILED:
		return pipe.WithKind(err, pipe.JobFailed)
	case pb.JobState_JOB_STATE_CANCELLED:
		return pipe.WithKind(err, pipe.JobCancelled)
	}
	return err
}

// askParent returns a function for training.Supervisor.Decide. It sends an epoch's results to the parent's callback,
// and waits for the decision whether to stop.
func askParent(parent *pipe.Pipe, stops <-chan bool) func(context.Context, *pb.EpochResult) (bool, error) {
	return func(ctx context.Context, e *pb.EpochResult) (bool, error) {
		request := &pipe.Callback{Epoch: jobjson.EpochOf(e), Partial: e.Partial}
		for _, p := range e.Points {
			request.Losses = append(request.Losses, pipe.Loss{Step: p.GlobalStep, Loss: jobjson.Number(p.Loss)})
		}
		_ = parent.Send(pipe.Event{Epoch: request})

		select {
		case stop := <-stops:
			return stop, nil
		case <-ctx.Done():
			return false, ctx.Err()
		}
	}
}
