package prepare

import (
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// addRefit sets Refit if the job has one.
func (j *Job) addRefit() error {
	spec, all := j.Spec, j.Train.Manifest.All()
	if all == nil {
		return nil
	}
	if !draft.CanRefit(spec.Net) {
		return spec.Explain(nn.Error{Path: "data.refit", Msg: "leaves no held-out records for the plateau schedule to follow; use another schedule, or remove refit"})
	}
	sampler, err := trainingSampler(spec, all)
	j.Refit = &Split{all, sampler}
	return spec.Explain(err)
}

// RefitSteps returns the length of the refit that follows a number of steps: as many again, and at least one
// pass over its records. It is 0 if the job has no refit.
func (j *Job) RefitSteps(steps int) int {
	if j.Refit == nil {
		return 0
	}
	return max(steps, j.Refit.Dealer.StepsPerEpoch())
}
