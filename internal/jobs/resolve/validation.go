package resolve

import (
	"context"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// Early stopping, the plateau schedule and hyperparameter searches decide by the score on some records. That score is
// then too optimistic, so those records must not be reported as a test set. This file gives such jobs a validation set.

// SearchValidations is like validations, but returns each way as a list of overrides for the job of a search. Even a
// job that was resolved long ago gets a validation set, because the trials of a search are new jobs.
func SearchValidations(resolved *job.Spec, records int64) (ways [][]string) {
	if !resolved.Data.Validation.IsZero() {
		return nil
	}
	for _, settings := range validations(resolved, records) {
		var overrides []string
		for _, s := range settings {
			overrides = append(overrides, s.Override())
		}
		ways = append(ways, overrides)
	}
	return ways
}

// validations returns the ways to give a job a validation set, best first. Each way is a list of settings. The caller
// should use the first one with which the job's data can be read, because a time series, for example, may be too short
// for another split. records is the number of training records.
//
// The best way is to hold out some of the training records. If they cannot be spared, the test set becomes the
// validation set, and the job reports no test score.
func validations(spec *job.Spec, records int64) (ways [][]job.Setting) {
	test := spec.Data.Test
	// A fold of a cross-validation, and the rows that a column marks as test, cannot become the validation set.
	keepsTest := test.Folds > 0 || test.Column != ""
	// If a script has decided on the batches, removing records would mix them up.
	isDivisible := !spec.InOrder && spec.Draws <= 1 && spec.FeedSteps == 0

	if isDivisible && (records >= draft.MinValidated || keepsTest) {
		split := object{"fraction": draft.HeldOutFraction(defaults.ValidationFraction, int(records))}
		if test.Last > 0 {
			split = object{"last": test.Last}
		}
		if test.Stratify {
			split["stratify"] = true
		}
		ways = append(ways, []job.Setting{{Path: "data.validation", Value: split}})
	}
	if !test.IsZero() && !keepsTest {
		ways = append(ways, []job.Setting{{Path: "data.validation", Value: spec.Value("data.test")}, {Path: "data.test"}})
	}
	return ways
}

// lacksValidation reports whether a job has early stopping or the plateau schedule, and still needs a validation set.
func lacksValidation(spec *job.Spec) bool {
	return (spec.Net.EarlyStop != nil || spec.Net.Schedule.Kind == "plateau") && spec.Data.Validation.IsZero()
}

// validation gives a validation set to a job that needs one and has none.
func (r *resolver) validation(ctx context.Context) (*job.Spec, error) {
	if !lacksValidation(r.spec) {
		return r.spec, nil
	}
	data, err := ReadData(ctx, r.spec, r.root)
	if err != nil {
		return nil, err
	}

	for _, settings := range validations(r.spec, data.Train.Records) {
		d := r.draft()
		d.Settings = settings
		if _, err = d.Apply(); err == nil {
			_, err = ReadData(ctx, d.Spec, r.root)
		}
		if err != nil {
			continue
		}

		if d.Data.Test != r.spec.Data.Test {
			setting := "early_stop"
			if d.Net.EarlyStop == nil {
				setting = "the plateau schedule"
			}
			d.Note(setting + " needs a validation set, and no training records can be spared, so the test set is used and reported as validation")
		}
		return d.Spec, nil
	}
	return r.spec, err
}
