// Package training trains one job and writes its model, for `lockstep train` and pkg/lockstep. It can
// record the run, and keep checkpoints from which an interrupted training continues.
package training

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"runtime/debug"
	"time"

	"github.com/lockstep-ml/lockstep/internal/app/display"
	"github.com/lockstep-ml/lockstep/internal/app/feed"
	"github.com/lockstep-ml/lockstep/internal/app/jobfile"
	"github.com/lockstep-ml/lockstep/internal/app/localcluster"
	"github.com/lockstep-ml/lockstep/internal/app/outfile"
	"github.com/lockstep-ml/lockstep/internal/app/runlog"
	"github.com/lockstep-ml/lockstep/internal/app/runner"
	"github.com/lockstep-ml/lockstep/internal/app/usererr"
	"github.com/lockstep-ml/lockstep/internal/delta"
	"github.com/lockstep-ml/lockstep/internal/resolve"
	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
	"github.com/lockstep-ml/lockstep/pkg/client"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
	"github.com/lockstep-ml/lockstep/pkg/weights"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Training trains one job and writes its model.
type Training struct {
	File jobfile.File
	On   runner.Target
	Out  string // model file; "" means File.ModelName with .safetensors
	// OutName is what messages call Out; "" means --out. Others are further files that the caller writes.
	OutName string
	Others  []outfile.Output
	// WithoutBase leaves the frozen weights out of the model file, and out of the run's copy.
	WithoutBase bool
	Runs        runlog.Folder
	Resume      Resumption // needs a temporary cluster of processes
	Example     bool       // the job file is a temporary copy
	// ExamineLater leaves the examination of a large job to the web UI. The data must outlast the command.
	ExamineLater bool

	Notes   io.Writer       // for what the coordinator says of the job
	Observe runner.Observer // may be nil
	// Planned, if not nil, gets the resolved job if that has the field scale, before any batch is requested or any step reported.
	Planned func(spec *job.Spec, stepsPerEpoch int)
	// Ended, if not nil, is called when the job has ended and its cluster still runs.
	Ended func(context.Context, *client.Client, *pb.Job)
	// Confirm, if not nil, gets the result before a running cluster marks it as collected. After an error, the result goes on waiting.
	Confirm func(context.Context, *Result) error
	// Supervisor may be nil.
	Supervisor *Supervisor
	// Steps, unless it is nil, names the steps that Supervisor sees too.
	Steps *pb.StepCallbacks
	// OptimizerFile, unless it is empty, gets the optimizer's last state. If a Supervisor has seen the last epoch, its file has the state instead.
	OptimizerFile string
	// Feeder sends the batches of a job with the field feed; it may be nil for others.
	Feeder *feed.Feeder
	// Follows names the job that this one continues, if any. Linked, if not nil, gets the name of this one.
	Follows Link
	Linked  func(Link)

	began   time.Time
	derived *outfile.DerivedModel // nil if the command line has named Out or the job
}

// Result is the result of a training, with the last state of its job.
type Result struct {
	runner.Result
	Last *pb.Job `json:"-"`
}

// Read loads the job, and returns it with the request that submits it.
func (t *Training) Read(ctx context.Context) (*job.Spec, *pb.SubmitRequest, error) {
	t.began, t.File.Reader.Decoding.Threads = time.Now(), t.On.Local.DecoderThreads()
	if err := t.guard(ctx, t.Out, nil, ""); err != nil {
		return nil, nil, err
	}
	t.On.Attach = runner.AttachCancelled
	if t.Resume.Fresh {
		t.On.Attach = runner.AttachFresh
	}
	return t.On.ReadToTrain(ctx, &t.File)
}

// guard refuses a model file, or another output, that is an input. spec is nil before the job is read.
func (t *Training) guard(ctx context.Context, model string, spec *job.Spec, root string) error {
	outputs, tls := []outfile.Output{{Flag: cmp.Or(t.OutName, "--out"), Path: model, Successor: true}}, t.On.Session.Security
	return outfile.Guard(ctx, append(outputs, t.Others...), outfile.Job(t.File.Path, spec, root), t.File.Folder(spec, root),
		outfile.Files("a certificate or its key", tls.CA, tls.Cert, tls.Key))
}

// Run trains the job that Read has returned, and writes its model. If the job fails, or is interrupted and
// can be continued, it returns a result along with the error.
func (t *Training) Run(ctx context.Context, spec *job.Spec, request *pb.SubmitRequest) (*Result, error) {
	root := request.GetDataRoot()
	if t.Out == "" {
		t.Out = outfile.DefaultModel(t.File.ModelName(spec), spec, root, t.On.Log)
		t.derived = t.derivedModel(spec, root)
	}
	if err := t.guard(ctx, t.Out, spec, root); err != nil {
		return nil, err
	}
	resolved, err := t.On.Size(ctx, &t.File, spec, root)
	if err != nil {
		return nil, err
	}
	if resolved != nil && t.derived != nil {
		t.derived.Train = resolved.Train.Manifest
	}
	var baselines []*dataset.Baseline
	if resolved != nil && t.File.Completed {
		baselines = resolved.Baselines()
	}
	if err := t.checkOut(ctx, spec, root, resolved); err != nil {
		return nil, err
	}
	t.Follows.discardCheckpoints(ctx)
	if err := t.Resume.open(ctx, &t.File, t.Runs, spec, root, t.On.Log); err != nil {
		return nil, err
	}
	if kept := t.Resume.kept; kept != nil && kept.Inherited != nil {
		spec = kept.Inherited.Spec
		request.JobYaml, request.Overrides = resolve.Text(spec), nil
		if baselines != nil {
			baselines = kept.Inherited.Baselines()
		}
	}
	if !t.On.Local.InProcess {
		debug.FreeOSMemory() // this process allocates little from now on, so the garbage of reading the data would stay
	}
	t.On.Local = t.Resume.configure(t.On.Local)
	t.On.Local.BaseInPlace = true // the model is downloaded at once
	j, rescued, err := t.train(ctx, spec, request)
	succeeded := err == nil && j.GetState() == pb.JobState_JOB_STATE_SUCCEEDED
	if succeeded && t.WithoutBase {
		outfile.NoteBase(t.Out, t.On.Log)
	}
	advice := t.Resume.close(succeeded, t.On.Log)
	r := t.result(j)
	switch {
	case rescued != "" && ctx.Err() != nil && t.Resume.kept != nil:
		r.State, r.Steps = "interrupted", t.Resume.kept.Step()
		return r, usererr.Interruption{Cause: fmt.Errorf("the training had ended, and %s\n  the same command would train again from step %d", rescued, r.Steps)}
	case rescued != "":
		r, err = nil, usererr.Hint(err, rescued)
	case !succeeded && ctx.Err() != nil && t.Resume.kept != nil:
		r.State, r.Steps = "interrupted", t.Resume.kept.Step()
		return r, usererr.Interruption{Cause: errors.New(cmp.Or(advice, "no step is saved yet, so the same command starts from the beginning"))}
	case err != nil:
		r = nil
	case t.On.Remote && t.On.Launch == nil:
		r.Baselines, err = baselines, runner.ClusterOutcome(j)
		if t.Supervisor != nil && j.GetState() == pb.JobState_JOB_STATE_CANCELLED {
			advice = "to continue it with its callback, repeat " + t.On.SameCall() + " instead"
		} else if spec.FeedSteps > 0 && j.GetState() == pb.JobState_JOB_STATE_CANCELLED {
			advice = "to continue it with its loader, repeat " + t.On.SameCall() + " instead"
		}
	default:
		r.Baselines, err = baselines, runner.Outcome(j)
	}
	if err != nil && advice != "" {
		return r, usererr.Hint(err, advice)
	}
	return r, err
}

func (t *Training) result(j *pb.Job) *Result {
	r := &Result{runner.NewResult(j, t.On.Local.Workers, time.Since(t.began)), j}
	r.ContinuedFrom, r.Replaced = t.Resume.from, j.GetReplaced()
	return r
}

// checkOut says early that the model file cannot be written. resolved may be nil.
func (t *Training) checkOut(ctx context.Context, spec *job.Spec, root string, resolved *prepare.Job) error {
	if resolved != nil {
		spec = resolved.Spec
	}
	if t.WithoutBase {
		if err := outfile.CheckBase(t.Out, weights.Sources(spec, root)); err != nil {
			return err
		}
	}
	return outfile.CheckModel(ctx, t.Out)
}

// train runs the job, records the run, and writes the model if the job succeeds.
// Otherwise kept says where the model still is, if there is one.
func (t *Training) train(ctx context.Context, spec *job.Spec, request *pb.SubmitRequest) (j *pb.Job, kept string, err error) {
	root := request.GetDataRoot() // an upload replaces it
	err = t.On.With(ctx, func(running context.Context, c *runner.Conn) error {
		k := t.record(spec.Name)
		if j, err = t.follow(ctx, running, c, spec, request, k); ctx.Err() != nil {
			if t.Resume.lacksLastStep(j) {
				kept = rescueModel("", c.Local, j.GetWeightsSha256())
			}
			k.Interrupt(ctx, c.Client, j)
			return ctx.Err()
		}
		if err != nil || j.GetState() != pb.JobState_JOB_STATE_SUCCEEDED {
			k.End(running, c.Client, j, "")
			return err
		}
		model, err := t.download(running, c, j.GetId(), k)
		if err == nil {
			model = cmp.Or(model, t.Out)
		} else if c.Local != nil && (ctx.Err() == nil || t.Resume.lacksLastStep(j)) {
			kept = rescueModel(model, c.Local, j.GetWeightsSha256())
		}
		if err == nil && t.examinesLater(ctx, spec, root, j, model) {
			k.ExamineLater(root)
		}
		k.End(running, c.Client, j, model)
		if err != nil {
			return err
		}
		return t.deliver(ctx, running, c, j)
	})
	return j, kept, err
}

// record begins the run of this training, or goes on with it.
func (t *Training) record(name string) *runlog.Log {
	if k := t.Runs.Extend(runs.Follows{Run: t.Follows.Run, Epochs: t.Follows.Epochs, Steps: t.Follows.Steps}, t.On.Log); k != nil {
		return k
	}
	if k := t.Runs.Resume(t.Resume.run(), t.On.Log); k != nil {
		return k
	}
	path := t.File.Path
	if t.Example || t.File.IsData() {
		path = ""
	}
	return t.Runs.Keep(name, path, t.File.Overrides, t.On.Log)
}

// follow submits the job and watches it until it ends. interrupt is the caller's context; ctx also ends if the cluster fails.
func (t *Training) follow(interrupt, ctx context.Context, c *runner.Conn, spec *job.Spec, request *pb.SubmitRequest, k *runlog.Log) (j *pb.Job, err error) {
	request.Supervised, request.StepCallbacks = t.Supervisor != nil, t.Steps
	request.WithOptimizer = t.OptimizerFile != ""
	request.Feeds = t.Feeder != nil
	if c.Local == nil {
		request.Follows = t.Follows.message()
	}
	request.WantsLease = request.WithOptimizer && !request.Supervised // the state must wait for this call, even if no other attaches
	answer, err := c.Queue(ctx, spec, request)
	if err != nil {
		return nil, err
	}
	for _, note := range answer.GetNotes() {
		display.Warn(t.Notes, display.OneLine(display.SpellOut(ctx, note)))
	}
	id := answer.GetJobId()
	if err := t.Resume.began(ctx, c, t.File.Reader, id, k.ID(), t.On.Log); err != nil {
		return nil, err
	}
	t.link(c, answer, k)
	if spec, err = t.planned(ctx, c, id, spec); err != nil {
		return nil, err
	}
	defer t.receiveOptimizer(ctx, c, id)()
	k.Describe(ctx, c.Client, id)
	await := t.feeding(c, id, spec, func(ctx context.Context) (j *pb.Job, err error) {
		if t.Resume.kept == nil {
			return c.Await(ctx, id, t.Observe, k.Update, c.ReportIdle(ctx, spec))
		}
		check := func(_ *pb.Job, points []*pb.StepPoint) { t.Resume.check(t.On.Log, points) }
		t.Resume.drainOnInterrupt(interrupt, ctx, c, id, func(ctx context.Context) {
			j, err = runner.Follow(ctx, c.Client, id, t.Observe, k.Update, check)
		})
		return j, err
	})
	j, err = t.Supervisor.beside(ctx, c, answer, await)
	if c.Local == nil && !answer.GetAttached() && t.Supervisor.missed(t.Steps) {
		display.Warn(t.On.Log, "lockstep: warning: the job has waited only after its epochs; callbacks within them need lockstep 0.9 on all machines")
	}
	if errors.Is(err, client.ErrUnreachable) && c.Attaches() && t.Supervisor != nil {
		return j, usererr.Hint(err, "once the cluster is back, "+t.On.SameCall()+" attaches to "+id+", with its callback")
	}
	if err == nil && t.Ended != nil && ctx.Err() == nil {
		t.Ended(ctx, c.Client, j)
	}
	return j, err
}

// rescueModel returns a hint that says where the model is after --out could not be written, or "".
// If the run has no copy either, as on a full disk, it keeps the cluster's directory.
func rescueModel(runCopy string, cluster *localcluster.Cluster, digest string) (where string) {
	if runCopy != "" {
		return fmt.Sprintf("the model is still in %s; copy it from there%s", runCopy, needsBase(runCopy))
	}
	_ = filepath.WalkDir(cluster.Dir(), func(path string, _ fs.DirEntry, _ error) error { // skips what it cannot read
		if !runlog.HasDigest(path, digest) {
			return nil
		}
		cluster.Keep()
		where = fmt.Sprintf("the model is still in %s; copy it to another place, then remove %s%s", path, cluster.Dir(), needsBase(path))
		return fs.SkipAll
	})
	return where
}

// needsBase returns the rest of that hint for a model without its base, or "".
func needsBase(path string) string {
	d, _ := delta.Peek(nil, path)
	if d == nil {
		return ""
	}
	return fmt.Sprintf("\n  it lacks the frozen weights of %v; while those are there, `lockstep export FILE --safetensors NEW` writes a self-contained model", d.Base)
}
