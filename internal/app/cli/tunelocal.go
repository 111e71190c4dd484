package cli

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/lockstep-ml/lockstep/internal/app/localcluster"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	"github.com/lockstep-ml/lockstep/internal/tracking/tune"
	"github.com/lockstep-ml/lockstep/pkg/client"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// runLocally searches on a cluster of its own, and writes the best job file.
func (t *tuning) runLocally(ctx context.Context, stdout, stderr io.Writer) error {
	if t.cluster.Coordinators = 1; t.cluster.Workers < 1 {
		return usageError{fmt.Errorf("--workers %d: a search needs at least one", t.cluster.Workers)}
	}
	spec, request, err := t.prepare(ctx)
	if err != nil {
		return err
	}
	warnings, err := t.job.Check(t.plan)
	if err != nil {
		return usageError{err}
	}
	if spec.Start.Weights != "" {
		j, err := prepare.Resolve(ctx, spec, request.GetDataRoot())
		if err != nil {
			return usageError{err}
		}
		warnings = append(warnings, t.job.StartWarnings(j.Notes())...)
	}
	t.warn(stderr, warnings)
	fmt.Fprintf(stderr, "training locally on %s; -c HOST:PORT runs the search on a cluster\n", plural(t.cluster.Workers, "worker"))
	report, err := t.runStudy(ctx, t.progress(stdout, stderr), stderr)
	if errors.Is(err, tune.ErrOther) {
		return usageError{err}
	}
	if err != nil {
		if t.studyFile != "" && ctx.Err() != nil {
			fmt.Fprintf(stderr, "%s has the finished trials; the same command resumes the search\n", t.studyFile)
		}
		return err
	}
	best, err := report.Winner(t.objective)
	if err != nil {
		return hint{err, "`lockstep runs` shows the trials"}
	}
	for _, trial := range report.All() {
		t.label(trial, trial.Run == best.Run, stderr)
	}
	return t.conclude(report, best, "", stdout)
}

// runStudy starts the cluster and runs the trials that the study file lacks.
func (t *tuning) runStudy(ctx context.Context, progress, stderr io.Writer) (report *tune.Report, err error) {
	s := t.job.Study(t.plan, t.parallel)
	s.ID = t.job.Resolved.Name + time.Now().Format("-20060102-150405-") + strings.ToLower(rand.Text()[:3])
	s.File, s.Digests, s.Workers = t.studyFile, t.digests, func() int { return t.cluster.Workers }
	s.Finished = func(trial tune.Trial) {
		fmt.Fprintln(progress, t.line(trial))
		t.label(trial, false, stderr)
	}
	t.study = s
	err = withCluster(ctx, t.cluster, stderr, func(ctx context.Context, c *client.Client, _ *localcluster.Cluster) (err error) {
		defer t.runs.show(ctx, stderr)()
		s.Run = func(ctx context.Context, trial tune.Trial, epoch func(float64)) (tune.Outcome, error) {
			return t.train(ctx, c, trial, epoch, stderr)
		}
		report, err = s.Do(ctx)
		return err
	})
	return report, err
}

// digests hashes the files that the job reads, and those that the search lists as choices.
func (t *tuning) digests(ctx context.Context) (map[string]string, error) {
	root, err := t.file.root()
	if err != nil {
		return nil, err
	}
	digests, err := prepare.Digests(ctx, t.job.Resolved, root)
	if err != nil {
		return nil, usageError{err}
	}
	for _, spec := range t.otherFiles() {
		more, _ := prepare.Digests(ctx, spec, root) // the trial reports a file that it cannot read
		maps.Copy(digests, more)
	}
	return digests, nil
}

// train runs one trial as a job of the cluster, and records it as a run.
func (t *tuning) train(ctx context.Context, c *client.Client, trial tune.Trial, epoch func(float64), warn io.Writer) (o tune.Outcome, err error) {
	settings := slices.Concat(t.file.settings(), trial.Settings)
	request, err := t.request(ctx, trial, warn)
	if err != nil {
		return o, err
	}
	answer, err := c.Submit(ctx, request)
	if err != nil {
		return o, err
	}
	o.Job = answer.GetJobId()
	k := t.runs.keep(t.job.Resolved.Name, t.file.path, settings, warn)
	if trial.Done = false; k.recorder != nil {
		o.Run = k.recorder.ID()
		k.recorder.JoinSearch(t.objective.Label(t.study.ID, trial, false))
	}
	var last *pb.Job
	follow := t.objective.Follow(epoch)
	err = c.Watch(ctx, o.Job, func(r *pb.WatchResponse) error {
		if r.GetJob() != nil {
			last = r.GetJob()
		}
		k.update(last, r.GetPoints())
		follow(last)
		return nil
	})
	if ctx.Err() != nil { // the trial stops, or the whole search
		late, done := context.WithTimeout(context.WithoutCancel(ctx), answerTimeout)
		defer done()
		if j, err := c.Cancel(late, o.Job); err == nil {
			last = j
		}
	}
	k.end(context.WithoutCancel(ctx), c, last, "")
	if err != nil {
		return o, err
	}
	delivered := t.objective.Outcome(last)
	delivered.Run = o.Run
	return delivered, outcome(last)
}

// request returns the job of a trial with its part of the workers.
func (t *tuning) request(ctx context.Context, trial tune.Trial, warn io.Writer) (*pb.SubmitRequest, error) {
	spec, err := t.job.Trial(trial.Settings)
	if err != nil {
		return nil, err
	}
	root, err := t.file.root()
	if err == nil {
		spec, err = resolve(ctx, spec, root, warn)
	}
	if err != nil {
		return nil, err
	}
	workers := t.study.WorkersFor(trial, t.cluster.Workers)
	limits := []string{"workers.min=1", fmt.Sprintf("workers.max=%d", min(workers, spec.Workers.Max))}
	if len(spec.Pretrained) > 0 || spec.Workers.Min > 1 { // the default for lanes must see the job's own workers.min
		return &pb.SubmitRequest{JobYaml: spec.Canonical(), FileName: t.file.path, DataRoot: root, Overrides: limits}, nil
	}
	return &pb.SubmitRequest{JobYaml: t.job.Text, FileName: t.file.path, DataRoot: root, Overrides: slices.Concat(t.file.settings(), trial.Settings, limits)}, nil
}

// label writes the result of a trial to its run, unless that is gone.
func (t *tuning) label(trial tune.Trial, best bool, warn io.Writer) {
	s, ok, _ := t.runs.store() // keep has warned of an error
	if !ok || trial.Run == "" {
		return
	}
	settings := pathscope.RedactAll(slices.Concat(t.file.settings(), trial.Settings))
	if err := s.SetTrial(trial.Run, t.objective.Label(t.study.ID, trial, best), settings); err != nil && !errors.Is(err, fs.ErrNotExist) {
		fmt.Fprintf(warn, "lockstep: warning: run %s lacks the result of its trial: %v\n", trial.Run, err)
	}
}
