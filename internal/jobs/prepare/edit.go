package prepare

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/jobs/resolve"
	"github.com/lockstep-ml/lockstep/internal/models/checkpoint"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// An edited job may continue an interrupted training if it would have produced the same checkpoint. The two jobs are
// compared after their defaults are resolved, so a default that depends on an edited field counts as a change too.
// Changing any field that is not listed below would alter the steps that are already done.

// RemainingStepFields lists the job fields whose change might affect only the remaining steps. CheckEditedSteps
// decides whether a particular change does.
func RemainingStepFields() []string {
	return []string{"epochs", "steps", "schedule", "early_stop.patience", "calibrate", "calibrate_start", "tune_thresholds", "score_answers"}
}

// CheckEditedFields returns an error if one of the changed fields affects every training step. Such a change
// would alter the steps that are already done, so the new job cannot resume from the old job's checkpoint.
func CheckEditedFields(changed []string) error {
	for _, field := range changed {
		if !slices.Contains(RemainingStepFields(), field) {
			return fmt.Errorf("the finished steps were computed with another value of %s", field)
		}
	}
	return nil
}

// CheckEditedSteps returns an error unless the new job would reach exactly the same state as the old job at the
// checkpoint's epoch and step. Both jobs must have the same data, and must have passed CheckEditedFields.
//
// A custom training recipe can read any field of the job, so no change is accepted for such a job.
func CheckEditedSteps(old, next *Job, at checkpoint.Cursor, custom []nn.RecipeKind) error {
	changed := resolve.ChangedFields(old.Spec, next.Spec)
	perEpoch := old.StepsPerEpoch()
	done := at.Epoch*perEpoch + at.Step
	oldSteps, oldEpochs := old.Length()
	steps, _ := next.Length()
	switch recipe := old.Spec.Net.Recipe.Kind; {
	case old.Plan.WholeBatch() != next.Plan.WholeBatch():
		return errors.New("with the new workers.records, batch_norm would have computed different statistics in the finished steps")
	case len(changed) == 0:
		return nil
	case slices.ContainsFunc(custom, func(k nn.RecipeKind) bool { return k.Name == recipe }):
		return fmt.Errorf("the job uses custom training code (%s), so changing %s may affect the finished steps", recipe, changed[0])
	case at.Epoch >= oldEpochs || at.Step > min(perEpoch, oldSteps-at.Epoch*perEpoch):
		// The checkpoint is past the regular epochs. A refit on all data counts as an extension of the last epoch.
		return errors.New("the interrupted training has already finished all of its epochs")
	case done > steps || done == steps && at.Step == 0 && next.Refit != nil:
		return fmt.Errorf("the interrupted training has done %d steps, but the job now ends after %d", done, steps)
	case done == oldSteps && steps != done && old.Plan.LocalSteps() > 0:
		return errors.New("the job has a new length, but its workers already synchronized early for the old last step (local_steps)")
	case patience(next.Spec) < patience(old.Spec):
		return errors.New("with the lower patience, early stopping might already have ended the training")
	case slices.Contains(changed, "schedule") && (old.Spec.Net.Schedule.Kind == "plateau" || next.Spec.Net.Schedule.Kind == "plateau"):
		return errors.New("the schedule cannot be changed during a training if the old or the new one is a plateau schedule")
	case (steps != oldSteps || slices.Contains(changed, "schedule")) && (schedulesMore(old.Spec.Net) || schedulesMore(next.Spec.Net)):
		return errors.New("the new length or schedule may change the momentum, " +
			"or a parameter group's learning rate, in steps that are already finished")
	}
	// A schedule may depend on the length of the job, so check that every finished step keeps its learning rate.
	for update := range done {
		if old.Plan.RateFactor(update) != next.Plan.RateFactor(update) {
			return fmt.Errorf("step %d would now have a different learning rate, and it is among the %d steps that are already done", update+1, done)
		}
	}
	return nil
}

// CheckEditedJob is like CheckEditedSteps, for two resolved jobs with the given data. It reads no files.
func CheckEditedJob(old, next *job.Spec, data dataset.Manifests, at checkpoint.Cursor, custom []nn.RecipeKind) error {
	if old.Lanes != next.Lanes { // A job need not state its lanes, whose default depends on workers.min.
		return errors.New("the finished steps were computed with another value of lanes")
	}
	oldJob, errOld := fit(old, "", data)
	nextJob, errNext := fit(next, "", data)
	if err := cmp.Or(errOld, errNext); err != nil {
		return err
	}
	return CheckEditedSteps(oldJob, nextJob, at, custom)
}

// schedulesMore reports whether a job schedules anything besides the global learning rate (nn.Plan.RateFactor): the
// momentum, or the learning rate of a parameter group.
func schedulesMore(s nn.Spec) bool {
	return s.Schedule.Fields["momentum"] != nil || slices.ContainsFunc(s.Groups, func(g nn.Group) bool { return g.Schedule.Kind != "" })
}

// patience returns the job's early-stopping patience, or 0 if it does not use early stopping.
func patience(s *job.Spec) int {
	if s.Net.EarlyStop == nil {
		return 0
	}
	return nn.Args(s.Net.EarlyStop.Fields).Int("patience")
}
