package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
	"github.com/lockstep-ml/lockstep/internal/tracking/tune"
	"github.com/lockstep-ml/lockstep/pkg/client"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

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
	k := t.runs.keep(t.spec.Name, t.file.path, settings, warn)
	if trial.Done = false; k.recorder != nil {
		o.Run = k.recorder.ID()
		k.recorder.JoinSearch(t.runTrial(trial, false))
	}
	var last *pb.Job
	reported := 0
	err = c.Watch(ctx, o.Job, func(r *pb.WatchResponse) error {
		if r.GetJob() != nil {
			last = r.GetJob()
		}
		k.update(last, r.GetPoints())
		for _, e := range runs.Since(last.GetHistory(), reported) {
			epoch(t.objective(e))
			reported = int(e.GetEpoch()) + 1
		}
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
	o.Result, o.WeightsSHA256 = jobjson.Number(t.objective(runs.OfModel(last.GetHistory()))), last.GetWeightsSha256()
	return o, outcome(last)
}

// request returns the job of a trial with its part of the workers. The baseline runs alone, and
// gets all of them.
func (t *tuning) request(ctx context.Context, trial tune.Trial, warn io.Writer) (*pb.SubmitRequest, error) {
	spec, err := t.trialSpec(trial.Settings)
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
	workers := t.cluster.Workers
	if !trial.Baseline {
		workers = max(workers/t.study.Parallel, 1)
	}
	limits := []string{"workers.min=1", fmt.Sprintf("workers.max=%d", min(workers, spec.Workers.Max))}
	if len(spec.Pretrained) > 0 {
		return &pb.SubmitRequest{JobYaml: spec.Canonical(), FileName: t.file.path, DataRoot: root, Overrides: limits}, nil
	}
	return &pb.SubmitRequest{JobYaml: t.text, FileName: t.file.path, DataRoot: root, Overrides: slices.Concat(t.file.settings(), trial.Settings, limits)}, nil
}

// objective returns the search's metric of an epoch, signed so that lower is better; NaN if it is
// undefined or e is nil.
func (t *tuning) objective(e *pb.EpochResult) float64 {
	if e == nil {
		return math.NaN()
	}
	epoch := jobjson.EpochOf(e)
	v, ok := runs.ResultsOf(&epoch)[t.split()][t.plan.Metric]
	if !ok {
		return math.NaN()
	}
	return float64(t.signed(v))
}

// signed converts between the search's metric and its objective, in both directions.
func (t *tuning) signed(v jobjson.Number) jobjson.Number {
	if nn.HigherIsBetter(t.plan.Metric) {
		return -v
	}
	return v
}

// runTrial returns what the run of a trial says about the search.
func (t *tuning) runTrial(trial tune.Trial, best bool) runs.Trial {
	r := runs.Trial{Search: t.study.ID, Number: trial.Number + 1, Baseline: trial.Baseline, Metric: t.plan.Metric, Split: t.split(),
		Maximize: nn.HigherIsBetter(t.plan.Metric), Done: trial.Done, Result: jobjson.Number(math.NaN()), Stopped: trial.Stopped, Best: best}
	if trial.Done {
		r.Result = t.signed(trial.Result)
	}
	return r
}

// label writes the result of a trial to its run, unless that is gone.
func (t *tuning) label(trial tune.Trial, best bool, warn io.Writer) {
	s, ok, _ := t.runs.store() // keep has warned of an error
	if !ok || trial.Run == "" {
		return
	}
	settings := pathscope.RedactAll(slices.Concat(t.file.settings(), trial.Settings))
	if err := s.SetTrial(trial.Run, t.runTrial(trial, best), settings); err != nil && !errors.Is(err, fs.ErrNotExist) {
		fmt.Fprintf(warn, "lockstep: warning: run %s lacks the result of its trial: %v\n", trial.Run, err)
	}
}
