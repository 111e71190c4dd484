package resolve

import (
	"context"
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// The stages in this file protect a training that is short, or whose model is taken from an early checkpoint.

// batchNormWindow makes the running statistics of a trained batch_norm layer follow the weights from the first step on.
func (r *resolver) batchNormWindow(context.Context) (*job.Spec, error) {
	const window = 0.05 // A longer window lags behind the weights, and a shorter one is noisy.
	j, err := r.fitted()
	if err != nil {
		return nil, err
	}

	d := r.draft()
	if j.Plan.TrainsStatistics() && !isModule(r.spec) {
		d.Set("batch_norm_window", window)
	}
	return d.Apply()
}

// warmup refuses a warm-up that lasts as long as the training, because the learning rate would stay low throughout. A
// warm-up that the job has only inherited from its start model is shortened instead.
func (r *resolver) warmup(context.Context) (*job.Spec, error) {
	d := r.draft()
	schedules := []nn.Node{d.Net.Schedule}
	for _, g := range d.Net.Groups {
		schedules = append(schedules, g.Schedule)
	}
	schedules = slices.DeleteFunc(schedules, func(s nn.Node) bool {
		return s.Fields["warmup"] == nil || number("schedule", s, "max_warmup") < 1
	})
	if len(schedules) == 0 || isModule(r.spec) {
		return r.spec, nil
	}
	j, err := r.fitted()
	if err != nil {
		return nil, err
	}

	steps, _ := j.Length()
	for _, s := range schedules {
		switch warmup := int(number("schedule", s, "warmup")); {
		case warmup < steps:
		case chose(r.spec, s.Path+".warmup"), s.Path != d.Net.Schedule.Path && chose(r.spec, "groups"):
			d.Replace(s.Path+".max_warmup", draft.MaxWarmup)
		default:
			return nil, r.spec.Explain(nn.Error{Path: s.Path + ".warmup", Msg: fmt.Sprintf("the warm-up takes %d steps, but the training has only %d, "+
				"so the learning rate would still be rising at its end; train longer, or limit the warm-up to a fraction of the steps with %s",
				warmup, steps, remedy.Set(s.Path+".max_warmup", draft.MaxWarmup))})
		}
	}
	return d.Apply()
}
