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

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/history/runlog"
	"github.com/lockstep-ml/lockstep/internal/jobinput/weights"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/models/delta"
	"github.com/lockstep-ml/lockstep/internal/node/localcluster"
	"github.com/lockstep-ml/lockstep/internal/submission/feed"
	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/internal/submission/runner"
	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/outfile"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/client"
	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Training trains one job and writes its model.
type Training struct {
	File jobfile.File
	On   runner.Target
	Out  string // Out is the path of the model file. If it is empty, the path is File.ModelName plus ".safetensors".
	// OutName is what error messages call the model file's path, and defaults to "--out". The field Others lists the
	// caller's other output files, which must not overwrite the job's inputs either.
	OutName string
	Others  []outfile.Output
	// WithoutBase omits the frozen weights from the model file, and from its copy in the run history.
	WithoutBase bool
	Runs        runlog.Folder
	// Resume configures checkpoints. It works only with a temporary cluster whose nodes are separate processes.
	Resume  Resumption
	Example bool // Example is true if the job file is a temporary copy of a built-in example.
	// ExamineLater postpones the analysis of a large job's predictions until the run is opened in the web UI. The data
	// must still exist after the command exits.
	ExamineLater bool

	Notes   io.Writer       // Notes receives the coordinator's remarks about the submitted job.
	Observe runner.Observer // Observe, if not nil, receives the job's progress.
	// Planned, if not nil, receives the resolved job if the job has a scale section. It is called before any batch is
	// requested or any step is reported.
	Planned func(spec *job.Spec, stepsPerEpoch int)
	// Ended, if not nil, is called after the job has ended, while its cluster is still running.
	Ended func(context.Context, *client.Client, *pb.Job)
	// Confirm, if not nil, receives the result before it is marked as collected on a running cluster. If Confirm
	// returns an error, the result stays available for a repeated command.
	Confirm func(context.Context, *Result) error
	// Supervisor, if not nil, is called after each epoch and may stop the job.
	Supervisor *Supervisor
	// Steps, if not nil, lists step intervals at which the Supervisor is also called, within epochs.
	Steps *pb.StepCallbacks
	// OptimizerFile, if not empty, is the file that receives the final optimizer state. It is not written if a
	// Supervisor saw the last epoch, because the Supervisor's own file then has that state.
	OptimizerFile string
	// Feeder uploads the batches of a job that sets the field feed. It may be nil for other jobs.
	Feeder *feed.Feeder
	// Follows identifies an earlier job whose training this job continues, if any. The callback Linked, if not nil,
	// receives this job's identity, which a later job can use as its Follows.
	Follows Link
	Linked  func(Link)

	began time.Time
	runID string // runID is the training's entry in the run history. It is empty until that entry exists.
	// newValues is the job's second score. It is nil until that has been measured, and for most jobs.
	newValues *jobjson.NewValues
	// origin describes what a model file with the default name is made from. It is nil if the user has set Out.
	origin *outfile.Origin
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

// guard returns an error if the model file or another output would overwrite one of the job's inputs. Before the job
// has been loaded, spec is nil and only the inputs known so far are checked.
func (t *Training) guard(ctx context.Context, model string, spec *job.Spec, root string) error {
	outputs := append([]outfile.Output{{Flag: cmp.Or(t.OutName, "--out"), Path: model, Successor: true}}, t.Others...)
	if model == t.Out && t.origin == nil { // A default name needs no kind, because a file that has it is moved aside.
		outputs[0].Kind = outfile.ModelFile
	}
	if spec == nil {
		outputs = outfile.WithoutKinds(outputs)
	}

	tls := t.On.Session.Security
	return outfile.Guard(ctx, outputs, outfile.Job(t.File.Path, spec, root), t.File.Folder(spec, root),
		outfile.Files("a certificate or its key", tls.CA, tls.Cert, tls.Key))
}

// Run trains the job that Read has returned, and writes its model. If the job fails, or is interrupted and
// can be continued, it returns a result along with the error.
func (t *Training) Run(ctx context.Context, spec *job.Spec, request *pb.SubmitRequest) (_ *Result, err error) {
	defer func() { t.Runs.Explain(t.runID, err) }()

	root := request.GetDataRoot()
	if t.Out == "" {
		t.Out = outfile.DefaultModel(t.File.ModelName(spec), spec, root, t.On.Log)
		t.origin = t.modelOrigin(spec, root)
	}
	// Check the outputs again, now that the job's input files and the default output path are known.
	if err := t.guard(ctx, t.Out, spec, root); err != nil {
		return nil, err
	}
	given := &jobfile.Job{Spec: spec, Root: root}
	if err := t.On.Size(ctx, &t.File, given); err != nil {
		return nil, err
	}
	resolved := given.Resolved
	if resolved != nil && t.origin != nil {
		train := resolved.Train.Manifest
		t.origin.Recognizes = func(path string) bool { return trainedOn(path, train) }
	}
	var baselines []*dataset.Baseline
	if resolved != nil && t.File.Completed {
		baselines = resolved.Baselines()
	}
	if err := t.checkOut(ctx, spec, root, resolved); err != nil {
		return nil, err
	}
	t.Follows.discardCheckpoints(ctx)
	if err := t.Resume.open(ctx, &t.File, t.Runs, given, t.On.Log); err != nil {
		return nil, err
	}
	// If a different lockstep release began this training, continue with the job as that release filled in its
	// defaults.
	if kept := t.Resume.kept; kept != nil && kept.Inherited != nil {
		spec = kept.Inherited.Spec
		given = &jobfile.Job{Spec: spec, Root: root, Resolved: kept.Inherited}
		if baselines != nil {
			baselines = kept.Inherited.Baselines()
		}
	}
	if !t.On.Local.InProcess {
		// Return the memory from reading the data to the operating system. This process allocates little from here on,
		// so the garbage collector would not run by itself.
		debug.FreeOSMemory()
	}
	unresumed := t.On
	t.On.Local = t.Resume.configure(t.On.Local)
	// The coordinator needs no copy of the frozen weights, because the model is downloaded right after training.
	t.On.Local.BaseInPlace = true
	j, rescued, err := t.train(ctx, given, request, unresumed)
	succeeded := err == nil && j.GetState() == pb.JobState_JOB_STATE_SUCCEEDED
	if succeeded && t.WithoutBase {
		outfile.NoteBase(t.Out, t.On.Log)
	}
	advice := t.Resume.close(succeeded, t.On.Log)
	r := t.result(j)
	// Choose the result and the error. After an interruption or a failed download, the error tells the user where the
	// work is saved.
	switch {
	case rescued != "" && ctx.Err() != nil && t.Resume.kept != nil:
		r.State, r.Steps = "interrupted", t.Resume.kept.Step()
		return r, usererr.Interruption{Cause: fmt.Errorf("training had already finished, but the model was not yet written to the "+
			"output file\n  %s\n  if you run the command again instead, it repeats the training from the checkpoint at step %d",
			rescued, r.Steps)}
	case rescued != "":
		r, err = nil, usererr.Hint(err, rescued)
	case !succeeded && ctx.Err() != nil && t.Resume.kept != nil:
		r.State, r.Steps = "interrupted", t.Resume.kept.Step()
		return r, usererr.Interruption{Cause: errors.New(cmp.Or(advice, "no checkpoint was saved yet, so running the command again "+
			"starts from the beginning"))}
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
	r.NewValues = t.newValues
	return r
}

// checkOut returns an error if the model file could not be written, so that the command fails before training. The
// resolved job may be nil.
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

// train runs the job, records it in the run history, and writes the model if the job succeeds. If the model was trained
// but could not be written, the second result is a hint that tells the user where it can still be found.
//
// A second training that measures new values runs on the target unresumed, which leaves the checkpoints alone.
func (t *Training) train(ctx context.Context, given *jobfile.Job, request *pb.SubmitRequest, unresumed runner.Target) (j *pb.Job, kept string, err error) {
	spec, root := given.Spec, given.Root
	err = t.On.With(ctx, func(running context.Context, c *runner.Conn) error {
		runLog := t.record(spec.Name)
		t.runID = runLog.ID()
		if t.Resume.kept != nil {
			runLog.AdviseIfKilled(t.Resume.adviceIfKilled(t.On.Log))
		}
		j, err = t.follow(ctx, running, c, given, request, runLog)
		// After an interruption, the finished model may be the only copy of the last steps, so keep it.
		if ctx.Err() != nil {
			if t.Resume.lacksLastStep(j) {
				kept = rescueModel("", c.Local, j.GetWeightsSha256())
			}
			runLog.Interrupt(ctx, c.Client, j)
			return ctx.Err()
		}
		if err != nil || j.GetState() != pb.JobState_JOB_STATE_SUCCEEDED {
			runLog.End(running, c.Client, j, "")
			return err
		}
		model, err := t.download(running, c, j.GetId(), runLog)
		if err == nil {
			model = cmp.Or(model, t.Out)
		} else if c.Local != nil && (ctx.Err() == nil || t.Resume.lacksLastStep(j)) {
			kept = rescueModel(model, c.Local, j.GetWeightsSha256())
		}
		if err == nil && t.examinesLater(ctx, spec, root, j, model) {
			runLog.ExamineLater(root)
		}
		runLog.End(running, c.Client, j, model)
		if err != nil {
			return err
		}

		t.newValues = unresumed.MeasureNewValues(running, given)
		t.Runs.SetNewValues(t.runID, t.newValues, t.On.Log)
		return t.deliver(ctx, running, c, j)
	})
	return j, kept, err
}

// record opens this training's entry in the run history. It continues the run of a linked job or of an interrupted
// training, and otherwise starts a new run.
func (t *Training) record(name string) *runlog.Log {
	if runLog := t.Runs.Extend(runs.Follows{Run: t.Follows.Run, Epochs: t.Follows.Epochs, Steps: t.Follows.Steps}, t.On.Log); runLog != nil {
		return runLog
	}
	if runLog := t.Runs.Resume(t.Resume.run(), t.On.Log); runLog != nil {
		return runLog
	}
	path := t.File.Path
	if t.Example || t.File.IsData() {
		path = ""
	}
	return t.Runs.Keep(name, path, t.File.Overrides, t.On.Log)
}

// follow submits the job and watches it until it ends. The first context is cancelled only by the caller, for example
// on Ctrl-C. The second is also cancelled if the cluster fails.
func (t *Training) follow(interrupt, ctx context.Context, c *runner.Conn, given *jobfile.Job, request *pb.SubmitRequest, runLog *runlog.Log) (j *pb.Job, err error) {
	request.Supervised, request.StepCallbacks = t.Supervisor != nil, t.Steps
	request.WithOptimizer = t.OptimizerFile != ""
	request.Feeds = t.Feeder != nil
	if c.Local == nil {
		request.Follows = t.Follows.message()
	}
	// Request a lease, which marks this client as the job's owner, even if attaching is disabled. The cluster then
	// keeps the optimizer state until this client has fetched it.
	request.WantsLease = request.WithOptimizer && !request.Supervised
	answer, err := c.QueueJob(ctx, given, request)
	if err != nil {
		return nil, err
	}
	for _, note := range answer.GetNotes() {
		display.Warn(t.Notes, display.OneLine(display.SpellOut(ctx, note)))
	}
	id := answer.GetJobId()
	if err := t.Resume.recordSubmission(ctx, c, t.File.Reader, id, runLog.ID(), t.On.Log); err != nil {
		return nil, err
	}
	t.link(c, answer, runLog)
	spec, err := t.planned(ctx, c, id, given.Spec)
	if err != nil {
		return nil, err
	}
	runLog.Describe(ctx, c.Client, id)
	// If checkpoints are kept, an interruption first lets the workers save one. Otherwise Await handles the
	// interruption.
	await := t.feeding(c, id, spec, func(ctx context.Context) (j *pb.Job, err error) {
		if t.Resume.kept == nil {
			return c.Await(ctx, id, t.Observe, runLog.Update, c.ReportIdle(ctx, spec))
		}
		check := func(_ *pb.Job, points []*pb.StepPoint) { t.Resume.check(t.On.Log, points) }
		t.Resume.drainOnInterrupt(interrupt, ctx, c, id, func(ctx context.Context) {
			j, err = c.Observe(ctx, id, t.Observe, runLog.Update, check)
		})
		return j, err
	})
	j, err = t.Supervisor.beside(ctx, c, answer, await)
	if errors.Is(err, client.ErrUnreachable) && c.Attaches() && t.Supervisor != nil {
		return j, usererr.Hint(err, "once the cluster is back, repeating "+t.On.SameCall()+" attaches to "+id+" and continues to run its callback")
	}
	if err == nil && t.Ended != nil && ctx.Err() == nil {
		t.Ended(ctx, c.Client, j)
	}
	return j, err
}

// rescueModel returns a hint that says where the trained model can be found after --out could not be written, or "" if
// it is not found. It prefers the copy in the run history. If there is none, as on a full disk, it looks in the
// temporary cluster's directory and keeps that directory from being deleted.
func rescueModel(runCopy string, cluster *localcluster.Cluster, digest string) (where string) {
	if runCopy != "" {
		return fmt.Sprintf("the model is still in %s; copy it from there%s", runCopy, needsBase(runCopy))
	}
	// Files that cannot be read are skipped.
	_ = filepath.WalkDir(cluster.Dir(), func(path string, _ fs.DirEntry, _ error) error {
		if !runlog.HasDigest(path, digest) {
			return nil
		}
		cluster.Keep()
		where = fmt.Sprintf("the model is still in %s; copy it to another place, then remove %s%s", path, cluster.Dir(), needsBase(path))
		return fs.SkipAll
	})
	return where
}

// needsBase returns extra text for the message that tells the user where a rescued model file is. The text applies if
// that file lacks the frozen weights that training started from. It returns "" for a self-contained model.
func needsBase(path string) string {
	d, _ := delta.Peek(nil, path)
	if d == nil {
		return ""
	}
	return fmt.Sprintf("\n  it lacks the frozen weights of %v; as long as those files exist, `lockstep export FILE --safetensors NEW` writes a self-contained model", d.Base)
}
