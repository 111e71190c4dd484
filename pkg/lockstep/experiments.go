package lockstep

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/lockstep-ml/lockstep/internal/history/provenance"
	"github.com/lockstep-ml/lockstep/internal/history/runlog"
	"github.com/lockstep-ml/lockstep/internal/search"
	"github.com/lockstep-ml/lockstep/internal/submission/runner"
	"github.com/lockstep-ml/lockstep/internal/workflow/crossval"
	"github.com/lockstep-ml/lockstep/internal/workflow/tuning"
	"github.com/lockstep-ml/lockstep/internal/workflow/verify"
)

// CrossValidation holds the test results of each fold. Mean and Std hold their mean and sample standard deviation,
// keyed by "loss" or by the name of a metric.
type CrossValidation struct {
	Folds     []Result
	Mean, Std map[string]float64
}

// CrossValidate runs k-fold cross-validation on a job's training data, training the job once per fold. The number of
// folds must be at least 2.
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
	Metric, Split string  // The trials are ranked by this metric on this data split.
	Trials        []Trial // Trials lists all trials. The first is the baseline, which is the unmodified job.
	Best          Trial
	Job           Job // Job is the job of the best trial. Training it reproduces Best.Result.
	// NewValues is the best trial's score on new values, as in [Result].
	NewValues *NewValues
}

// Trial is one training run of a hyperparameter search.
type Trial struct {
	Set     []string // Set lists the job fields that the trial overrides, each as "path=value".
	Result  float64  // Result is the value of the search's metric, or NaN if the trial failed.
	Stopped int      // Stopped is the epoch after which successive halving stopped the trial, or 0 if it was not stopped.
	Error   string
}

// Tune runs the hyperparameter search that the job's search section defines. If Options.Cluster is set, the cluster's
// coordinators run the search, and Options.Progress is not called.
func Tune(ctx context.Context, j Job, o Options) (*Search, error) {
	return callJob(ctx, j, o, func(staged Job, on runner.Target, observe runner.Observer) (*Search, error) {
		on.Local.Workers = cmp.Or(o.Workers, tuning.DefaultWorkers)
		t := tuning.Tuning{File: staged.file(on), On: on, Runs: runlog.None, Observe: observe, Attended: true}
		r, err := t.Run(ctx)
		if err != nil {
			return nil, j.locate(&t.File, err)
		}
		trialOf := func(trial search.Trial) Trial {
			if trial.Error != "" {
				return Trial{Set: trial.Settings, Result: math.NaN(), Error: trial.Error}
			}
			return Trial{Set: trial.Settings, Result: float64(t.Objective.Signed(trial.Result)), Stopped: trial.Stopped}
		}
		s := &Search{Metric: r.Metric, Split: r.Split, Trials: []Trial{trialOf(r.Baseline)}, Best: trialOf(*r.Best), NewValues: r.NewValues,
			Job: Job{File: j.File, Text: string(r.Text), DataRoot: j.DataRoot, Train: j.Train, Test: j.Test}}
		for _, trial := range r.Trials {
			s.Trials = append(s.Trials, trialOf(trial))
		}
		return s, nil
	})
}

// ErrNotVerified means that retraining from a model's recorded job and data does not reproduce the model. Errors from
// Verify other than this one are not evidence either way.
var ErrNotVerified = errors.New("verification failed")

// ErrUndecided means that retraining did not reproduce a model, but that a known difference between lockstep releases
// could explain the mismatch. To find out, verify the model with the release that trained it.
var ErrUndecided = errors.New("verification is undecided")

// Verify checks that a model is reproducible. It locates the model's training data under dataRoot by content, and
// retrains the job that is recorded in the model file.
//
// It returns nil if the new model file is identical to the original. Otherwise it returns ErrNotVerified or
// ErrUndecided, along with a description of the differences. For a model from release 0.6 or older, only the tensors
// are compared.
func Verify(ctx context.Context, modelFile, dataRoot string, o Options) error {
	verdict, err := call(ctx, o, func(on runner.Target, observe runner.Observer) (*verify.Verdict, error) {
		file, record, err := verify.Read(modelFile)
		if err != nil {
			return nil, err
		}
		defer file.Close() // The file is only read, so an error from Close can be ignored.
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
