package prepare

import (
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// addRefit sets j.Refit if the job ends with a refit. A refit trains the model again from the start on all records,
// including the held-out ones.
func (j *Job) addRefit() error {
	spec, all := j.Spec, j.Train.Manifest.All()
	if all == nil {
		return nil
	}
	if !draft.CanRefit(spec.Net) {
		return spec.Explain(nn.Error{Path: "data.refit", Msg: "cannot be combined with the plateau schedule, which needs held-out records, " +
			"because a refit trains on all records. Use another schedule, or remove data.refit"})
	}
	sampler, err := trainingSampler(spec, all)
	j.Refit = &Split{all, sampler}
	return spec.Explain(err)
}

// RefitSteps returns the number of steps in the refit, which retrains the model on all records including the held-out
// ones. The argument is the number of steps in the main training. The refit takes the same number of steps, or one full
// pass over its records if that is longer. RefitSteps returns 0 if the job has no refit.
func (j *Job) RefitSteps(steps int) int {
	if j.Refit == nil {
		return 0
	}
	return max(steps, j.Refit.Dealer.StepsPerEpoch())
}
