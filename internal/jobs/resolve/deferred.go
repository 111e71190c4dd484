package resolve

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// deferred returns the paths of the job's deferred overrides. An override is deferred if it changes a part of a setting
// that does not exist yet, such as one element of a default list. Package job applies the override when resolving
// writes the default for that setting.
func deferred(spec *job.Spec) []string {
	return slices.DeleteFunc(spec.Keys(""), func(key string) bool { return !strings.ContainsAny(key, ".[") })
}

// splitByColumn sets the default fraction of a test or validation split for which the user gave only a group or time
// column. This must happen before the task completes the job, because the task must neither use that column as an input
// nor stratify the split.
func (r *resolver) splitByColumn(context.Context) (*job.Spec, error) {
	d := r.draft()
	for _, path := range deferred(r.spec) {
		switch path {
		case "data.test.group", "data.test.time":
			d.Set("data.test.fraction", defaults.TestFraction)
		case "data.validation.group", "data.validation.time":
			d.Set("data.validation.fraction", defaults.ValidationFraction)
		}
	}
	if d.Settings == nil {
		return r.spec, nil
	}
	return d.Apply()
}

// checkDeferred returns an error if an override is still unapplied after all defaults have been filled in. An override
// of part of a setting waits until that setting gets its default, so this happens if the setting was never written.
func checkDeferred(spec *job.Spec) (err error) {
	for _, path := range deferred(spec) {
		section, _, isList := strings.Cut(path, "[")
		advice := "set the whole list instead"
		if !isList {
			section = path[:strings.LastIndex(path, ".")]
			advice = "add " + remedy.Set(section+".fraction", 0.1)
		}
		if section == "local_steps" {
			advice = "add " + remedy.Set("local_steps.steps", remedy.Verbatim("N"))
		}
		err = errors.Join(err, nn.Error{Path: path, Msg: "cannot be set, because the job has no " + section + "; " + advice})
	}
	return spec.Explain(err)
}

// checkUnfrozen returns an error if an override unfreezes a pretrained encoder while the job uses the default learning
// rate. The task chose that rate for new layers on a frozen encoder, and it is too high for fine-tuning.
func checkUnfrozen(given, completed *job.Spec) error {
	optimizer := completed.Net.Optimizer
	choseRate := given.Net.Optimizer.Fields["lr"] == nil && optimizer.Fields["lr"] != nil
	if !choseRate || len(completed.Pretrained) == 0 || firstTrained(completed).Mode == pretrained.Frozen {
		return nil
	}

	for _, path := range deferred(given) {
		if strings.HasSuffix(path, ".mode") {
			return given.Explain(nn.Error{Path: path, Msg: fmt.Sprintf(
				"the default learning rate %v is meant for a frozen encoder, and is too high for fine-tuning; add %s%s",
				optimizer.Fields["lr"], remedy.Set("lr", 0.0001), remedy.OnCommandLine("you can name the encoder with --model instead"))})
		}
	}
	return nil
}

// changedElements returns a suffix for the recorded reason of a default list. The suffix lists the elements that the
// user has overridden, and is empty if there are none.
func changedElements(spec *job.Spec, list string) string {
	paths := slices.DeleteFunc(deferred(spec), func(path string) bool { return !strings.HasPrefix(path, list+"[") })
	if len(paths) == 0 {
		return ""
	}
	return "; the user sets " + strings.Join(paths, ", ")
}
