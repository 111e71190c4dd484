package resume

import (
	"errors"
	"fmt"
	"regexp"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/resolve"
	"github.com/lockstep-ml/lockstep/pkg/checkpoint"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
)

// A changed job continues a training if it would have reached the same checkpoint. The jobs are compared once they are
// resolved, so defaults that follow a changed field count too. A field that is not named here changes the finished steps.

// placement lists the fields that say where and when a job runs.
func placement() []string {
	return []string{"name", "priority", "workers.min", "workers.max", "workers.prefer", "workers.labels", "workers.records", "workers.features", "workers.verify",
		"checkpoint.every", "checkpoint.keep"}
}

// future lists the fields that may concern only the remaining steps; sameSteps decides.
func future() []string {
	return []string{"epochs", "steps", "schedule", "early_stop.patience", "calibrate", "score_answers"}
}

// topField matches the fields of a canonical job file.
var topField = regexp.MustCompile(`(?m)^([^\s:]+):`)

// changedFields returns the fields in which two jobs differ, apart from their placement and their spelling.
func changedFields(a, b *job.Spec) (changed []string) {
	a, b = resolve.Comparable(a), resolve.Comparable(b)
	var fields []string
	for _, m := range topField.FindAllSubmatch(slices.Concat(a.Canonical(), b.Canonical()), -1) {
		field := string(m[1])
		if field != "workers" && field != "checkpoint" && (field != "early_stop" || !a.Has(field) || !b.Has(field)) {
			fields = append(fields, field)
			continue
		}
		for _, key := range slices.Concat(a.Keys(field), b.Keys(field)) {
			fields = append(fields, field+"."+key)
		}
	}
	for _, field := range slices.Compact(slices.Sorted(slices.Values(fields))) {
		if !slices.Contains(placement(), field) && a.Copy(field).Override() != b.Copy(field).Override() {
			changed = append(changed, field)
		}
	}
	return changed
}

// otherFields returns an error if two jobs differ in a field that changes every step.
func otherFields(old, next *job.Spec) error {
	for _, field := range changedFields(old, next) {
		if !slices.Contains(future(), field) {
			return fmt.Errorf("the finished steps were computed with another value of %s", field)
		}
	}
	return nil
}

// sameSteps returns an error unless next would have the state that old has at a cursor. The jobs have the same
// data, and otherFields has accepted them. A custom recipe sees the whole job, and so may depend on any of it.
func sameSteps(old, next *prepare.Job, at checkpoint.Cursor, custom []nn.RecipeKind) error {
	changed := changedFields(old.Spec, next.Spec)
	perEpoch := old.StepsPerEpoch()
	done := at.Epoch*perEpoch + at.Step
	oldSteps, oldEpochs := old.Length()
	steps, _ := next.Length()
	switch recipe := old.Spec.Net.Recipe.Kind; {
	case old.Plan.WholeBatch() != next.Plan.WholeBatch():
		return errors.New("workers.records changes the statistics of batch_norm")
	case len(changed) == 0:
		return nil
	case slices.ContainsFunc(custom, func(k nn.RecipeKind) bool { return k.Name == recipe }):
		return fmt.Errorf("the recipe %s may depend on %s", recipe, changed[0])
	case at.Epoch >= oldEpochs || at.Step > min(perEpoch, oldSteps-at.Epoch*perEpoch): // a refit extends the last epoch
		return errors.New("its epochs have ended")
	case done > steps || done == steps && at.Step == 0 && next.Refit != nil:
		return fmt.Errorf("it has done %d steps, and the job now ends after %d", done, steps)
	case done == oldSteps && steps != done && old.Plan.LocalSteps() > 0:
		return errors.New("its last round of local steps was cut short")
	case patience(next.Spec) < patience(old.Spec):
		return errors.New("with less patience it may have stopped already")
	case slices.Contains(changed, "schedule") && (old.Spec.Net.Schedule.Kind == "plateau" || next.Spec.Net.Schedule.Kind == "plateau"):
		return errors.New("the schedule plateau follows the finished epochs")
	case (steps != oldSteps || slices.Contains(changed, "schedule")) && (schedulesMore(old.Spec.Net) || schedulesMore(next.Spec.Net)):
		return errors.New("the momentum or the schedule of a group may now differ in the finished steps")
	}
	for update := range done {
		if old.Plan.RateFactor(update) != next.Plan.RateFactor(update) {
			return fmt.Errorf("the schedule now gives step %d another learning rate, and %d steps are done", update+1, done)
		}
	}
	return nil
}

// schedulesMore reports whether schedules decide more than nn.Plan.RateFactor.
func schedulesMore(s nn.Spec) bool {
	return s.Schedule.Fields["momentum"] != nil || slices.ContainsFunc(s.Groups, func(g nn.Group) bool { return g.Schedule.Kind != "" })
}

// patience returns that of early stopping, or 0 if the job has none.
func patience(s *job.Spec) int {
	if s.Net.EarlyStop == nil {
		return 0
	}
	return nn.Args(s.Net.EarlyStop.Fields).Int("patience")
}
