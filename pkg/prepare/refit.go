package prepare

import (
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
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
	dealer, err := trainingSampler(spec, all)
	j.Refit = &Split{all, dealer}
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

// Calibrates reports whether the job calibrates its intervals: it asks for that, has one output with
// several quantiles, and holds records out.
func (j *Job) Calibrates() bool {
	outputs := j.Plan.Outputs()
	return j.Spec.Calibrate && len(outputs) == 1 && len(outputs[0].Quantiles) > 1 && (j.Test != nil || j.Validation != nil)
}

// calibrationWarnings warns of a field calibrate that has no effect.
func (j *Job) calibrationWarnings() []dataset.Warning {
	if !j.Spec.Calibrate || j.Calibrates() {
		return nil
	}
	return []dataset.Warning{{Field: "calibrate", Message: "has no effect: it needs one output with several quantiles, and test or validation data; add those, or remove calibrate"}}
}
