package lockstep

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/lockstep-ml/lockstep/internal/app/crossval"
	"github.com/lockstep-ml/lockstep/internal/app/provenance"
	"github.com/lockstep-ml/lockstep/internal/app/runlog"
	"github.com/lockstep-ml/lockstep/internal/app/runner"
	"github.com/lockstep-ml/lockstep/internal/app/tuning"
	"github.com/lockstep-ml/lockstep/internal/app/verify"
	"github.com/lockstep-ml/lockstep/internal/tracking/tune"
)

// CrossValidation holds the test results of each fold, and their mean and sample standard deviation
// by "loss" or the name of a metric.
type CrossValidation struct {
	Folds     []Result
	Mean, Std map[string]float64
}

// CrossValidate trains a job once for each of the folds of its training data, at least 2.
func CrossValidate(ctx context.Context, j Job, folds int, o Options) (*CrossValidation, error) {
	return callJob(ctx, j, o, func(j Job, on runner.Target, observe runner.Observer) (_ *CrossValidation, err error) {
		v := crossval.CrossValidation{File: j.file(on), On: on, Runs: runlog.None, Count: folds, Observe: observe}
		defer func() { err = j.locate(&v.File, err) }()
		spec, root, err := v.Read(ctx)
		if err != nil {
			return nil, err
		}
		planned, err := v.Plan(ctx, spec, root)
		if err != nil {
			return nil, err
		}
		s, err := v.Run(ctx, planned, root)
		if err != nil {
			return nil, err
		}
		r := &CrossValidation{Mean: map[string]float64{}, Std: map[string]float64{}}
		s.Metrics["loss"] = s.Loss
		for name, spread := range s.Metrics {
			r.Mean[name], r.Std[name] = float64(spread.Mean), float64(spread.Std)
		}
		for _, f := range s.Folds {
			r.Folds = append(r.Folds, resultOf(f.Result))
		}
		return r, nil
	})
}

// Search is the result of a hyperparameter search.
type Search struct {
	Metric, Split string  // by which the trials are ranked
	Trials        []Trial // the first is the baseline: the job as it is
	Best          Trial
	Job           Job // of the best trial; training it gives Best.Result
}

// Trial is one training of a search.
type Trial struct {
	Set     []string // the fields that it replaces
	Result  float64  // NaN if it has failed
	Stopped int      // the epoch after which successive halving stopped it, or 0
	Error   string
}

// Tune runs the hyperparameter search in the search section of a job. On Options.Cluster the coordinators
// run the search, and Options.Progress is not called.
func Tune(ctx context.Context, j Job, o Options) (*Search, error) {
	return callJob(ctx, j, o, func(staged Job, on runner.Target, observe runner.Observer) (*Search, error) {
		on.Local.Workers = cmp.Or(o.Workers, tuning.DefaultWorkers)
		t := tuning.Tuning{File: staged.file(on), On: on, Runs: runlog.None, Observe: observe, Attended: true}
		r, err := t.Run(ctx)
		if err != nil {
			return nil, j.locate(&t.File, err)
		}
		trialOf := func(trial tune.Trial) Trial {
			if trial.Error != "" {
				return Trial{Set: trial.Settings, Result: math.NaN(), Error: trial.Error}
			}
			return Trial{Set: trial.Settings, Result: float64(t.Objective.Signed(trial.Result)), Stopped: trial.Stopped}
		}
		s := &Search{Metric: r.Metric, Split: r.Split, Trials: []Trial{trialOf(r.Baseline)}, Best: trialOf(*r.Best),
			Job: Job{File: j.File, Text: string(r.Text), DataRoot: j.DataRoot, Train: j.Train, Test: j.Test}}
		for _, trial := range r.Trials {
			s.Trials = append(s.Trials, trialOf(trial))
		}
		return s, nil
	})
}

// ErrNotVerified means that a model is not what its job and data give. Other errors of Verify leave that open.
var ErrNotVerified = errors.New("verification failed")

// ErrUndecided means that a model differs from what its job and data give, but a known difference between releases
// can explain that. The release that trained the model can decide.
var ErrUndecided = errors.New("verification is undecided")

// Verify finds the data of a model below dataRoot by their content, and trains its job again. It returns
// nil if the two files are identical, or ErrNotVerified or ErrUndecided with the differences. For a model of
// release 0.6 or older it compares only the tensors.
func Verify(ctx context.Context, modelFile, dataRoot string, o Options) error {
	verdict, err := call(ctx, o, func(on runner.Target, observe runner.Observer) (*verify.Verdict, error) {
		file, record, err := verify.Read(modelFile)
		if err != nil {
			return nil, err
		}
		defer file.Close() // read only: nothing can be lost
		v := verify.Verification{On: on, Sources: provenance.Sources{Root: dataRoot}, Observe: observe}
		return v.Run(ctx, file, record)
	})
	if err != nil || verdict.Verified {
		return err
	}
	if verdict.Undecided {
		return fmt.Errorf("%w: %w", ErrUndecided, libraryError{verdict.Err(modelFile)})
	}
	return fmt.Errorf("%w: %w", ErrNotVerified, libraryError{verdict.Err(modelFile)})
}
