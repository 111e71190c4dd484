package tuning

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/search"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/internal/submission/runner"
	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// runLocally drives the search from this process, on a temporary cluster, and writes the job file of the best trial.
func (t *Tuning) runLocally(ctx context.Context) (*Result, error) {
	if t.On.Local.Workers < 1 {
		return nil, usererr.Usage(fmt.Errorf("--workers %d: a search needs at least one worker", t.On.Local.Workers))
	}
	spec, request, err := t.prepare(ctx)
	if err != nil {
		return nil, err
	}
	if t.StudyFile != "" {
		lease, err := t.claimStudy()
		if err != nil {
			return nil, err
		}
		defer lease.Close() // Ignore the error: the next search takes over the lease of a process that has exited.
	}
	// If the job cannot be resolved, the trials report the error, unless they read other files.
	if j, err := t.given.Resolve(ctx); err == nil {
		t.job.Resolved = j.Spec
	}
	if err := t.chooseBaseline(ctx, request.GetDataRoot()); err != nil {
		return nil, usererr.Usage(err)
	}
	warnings, err := t.job.Check(t.Plan)
	if err != nil {
		return nil, usererr.Usage(err)
	}
	// Fail early if the job's files are missing, because every trial would fail.
	if _, err := prepare.LocalFiles(ctx, spec, request.GetDataRoot()); err != nil && len(t.otherFiles()) == 0 {
		return nil, usererr.Usage(err)
	}
	if spec.Start.Weights != "" {
		j, err := t.given.Resolve(ctx)
		if err != nil {
			return nil, err
		}
		warnings = append(warnings, search.StartWarnings(j.Warnings())...)
	}
	t.warn(warnings)
	if t.On.Launch == nil {
		fmt.Fprintf(t.On.Log, "training locally on %s; -c HOST:PORT runs the search on a cluster\n", display.Plural(t.On.Local.Workers, "worker"))
	}
	report, err := t.runStudy(ctx)
	if errors.Is(err, search.ErrOther) {
		return nil, usererr.Usage(err)
	}
	if err != nil {
		if t.StudyFile != "" && ctx.Err() != nil {
			fmt.Fprintf(t.On.Log, "%s has the finished trials; the same command resumes the search\n", t.StudyFile)
		}
		return nil, err
	}
	best, err := report.Winner(t.Objective)
	if err != nil {
		return nil, usererr.Hint(err, "`lockstep runs` shows the trials")
	}

	result, err := t.conclude(ctx, report, best, "")
	for _, trial := range report.All() {
		label := t.Objective.Label(t.study.ID, trial, trial.Run == best.Run)
		if label.Best && result != nil {
			label.Importance, label.DataRoot = result.Importance, pathscope.Redact(request.GetDataRoot())
		}
		t.label(trial, label)
	}
	if result != nil {
		t.Runs.SetNewValues(best.Run, result.NewValues, t.On.Log)
	}
	return result, err
}

// report passes a finished trial to the Finished callback, if there is one.
func (t *Tuning) report(trial search.Trial) {
	if t.Finished != nil {
		t.Finished(trial)
	}
}

// runStudy starts the cluster and runs the trials that are not yet recorded in the study file.
func (t *Tuning) runStudy(ctx context.Context) (report *search.Report, err error) {
	s := t.job.Study(t.Plan, t.Parallel)
	s.Origin, s.KeepsStored = t.origin, t.keepsStored
	s.Origin.Digest = t.digest()
	s.Origin.Validated = !t.job.Resolved.Data.Validation.IsZero()
	if baseline, err := t.job.Resolved.Resolved(); err == nil {
		s.Origin.Resolved = pathscope.Redact(string(baseline.Text()))
	}
	s.ID = t.job.Resolved.Name + time.Now().Format("-20060102-150405-") + strings.ToLower(rand.Text()[:3])
	s.File, s.Digests, s.Workers = t.StudyFile, t.digests, func() int { return t.On.Local.Workers }
	s.Finished = func(trial search.Trial) {
		t.report(trial)
		t.label(trial, t.Objective.Label(s.ID, trial, false))
	}
	t.study, t.On.Attach = s, runner.AttachCancelled
	err = t.On.With(ctx, func(ctx context.Context, c *runner.Conn) (err error) {
		s.Run = func(trialCtx context.Context, trial search.Trial, epoch func(float64)) (search.Outcome, error) {
			outcome, err := t.train(trialCtx, c, trial, epoch)

			// Delete the trial's job, because a search keeps no models. Otherwise `lockstep run` would save the model
			// of a finished trial, and would treat a trial that was stopped early as unfinished work.
			if t.On.Launch != nil && outcome.Job != "" && ctx.Err() == nil {
				_ = c.Delete(ctx, outcome.Job)
			}
			return outcome, err
		}
		report, err = s.Do(ctx)
		return err
	})
	return report, err
}

// digests hashes the job's input files, including the files that only some choices in the search space refer to.
func (t *Tuning) digests(ctx context.Context) (map[string]string, error) {
	root, err := t.File.Root()
	if err != nil {
		return nil, err
	}
	digests, err := prepare.Digests(ctx, t.job.Resolved, root)
	if err != nil {
		return nil, usererr.Usage(err)
	}
	for _, spec := range t.otherFiles() {
		more, _ := prepare.Digests(ctx, spec, root) // Ignore the error: a trial that needs an unreadable file reports it.
		maps.Copy(digests, more)
	}
	return digests, nil
}

// train runs one trial as a job of the cluster, and records it as a run.
func (t *Tuning) train(ctx context.Context, c *runner.Conn, trial search.Trial, epoch func(float64)) (o search.Outcome, err error) {
	settings := slices.Concat(t.File.Settings(), trial.Settings)
	answer, err := t.submitTrial(ctx, c, trial)
	if err != nil {
		return o, err
	}
	o.Job = answer.GetJobId()
	runLog := t.Runs.Keep(t.job.Resolved.Name, t.File.Path, settings, t.On.Log)
	trial.Done = false
	if runLog.Recorder != nil {
		o.Run = runLog.Recorder.ID()
		runLog.Recorder.JoinSearch(t.Objective.Label(t.study.ID, trial, false))
	}
	follow := t.Objective.Follow(epoch)
	last, err := c.Await(ctx, o.Job, runLog.Update, t.Observe, func(j *pb.Job, _ []*pb.StepPoint) { follow(j) })
	runLog.End(context.WithoutCancel(ctx), c.Client, last, "")
	if err != nil {
		return o, err
	}
	delivered := t.Objective.Outcome(last)
	delivered.Run = o.Run
	return delivered, runner.Outcome(last)
}

// submitTrial submits the job for one trial of the search, limited to the number of workers that the trial has been
// assigned.
func (t *Tuning) submitTrial(ctx context.Context, c *runner.Conn, trial search.Trial) (*pb.SubmitResponse, error) {
	root, err := t.File.Root()
	if err != nil {
		return nil, err
	}
	given := jobfile.Job{Root: root}
	if given.Spec, err = t.job.Trial(trial.Settings); err != nil {
		return nil, err
	}
	spec, err := given.Complete(ctx, t.On.Log)
	if err != nil {
		return nil, err
	}
	workers := t.study.WorkersFor(trial, t.On.Local.Workers)
	limits := []string{"workers.min=1", "workers.labels=null", fmt.Sprintf("workers.max=%d", min(workers, spec.Workers.Max))}
	request := &pb.SubmitRequest{JobYaml: t.job.Text, FileName: t.File.Path, DataRoot: root, Overrides: slices.Concat(t.job.Overrides, trial.Settings, limits)}
	if given.Resolved != nil || spec.Workers.Min > 1 {
		// Submit the resolved job, because the default number of lanes (slices of the batch) depends on the original
		// workers.min, which is overridden here.
		request.JobYaml, request.Overrides = spec.Text(), limits
	}

	if t.On.Launch != nil {
		// Inside `lockstep run`, use Queue. It uploads the data, and resumes the trial if an earlier launch was
		// interrupted. The request has lowered workers.min already, so Queue must not adjust it again.
		lowered := *spec
		lowered.Workers.Min = 1
		return c.Queue(ctx, &lowered, request)
	}
	return c.Submit(ctx, request)
}

// label stores a trial's result in its entry in the run history, unless that entry has been deleted.
func (t *Tuning) label(trial search.Trial, label runs.Trial) {
	s, ok, _ := t.Runs.Store() // Ignore the error: Runs.Keep has already warned about it.
	if !ok || trial.Run == "" {
		return
	}
	settings := pathscope.RedactAll(slices.Concat(t.File.Settings(), trial.Settings))
	if err := s.SetTrial(trial.Run, label, settings); err != nil && !errors.Is(err, fs.ErrNotExist) {
		display.Warn(t.On.Log, fmt.Sprintf("lockstep: warning: could not record the trial's result in run %s: %v", trial.Run, err))
	}
}
