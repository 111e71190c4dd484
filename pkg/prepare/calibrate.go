package prepare

import (
	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/task/heldout"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
)

// Calibrates reports whether the job calibrates its intervals: it asks for that, has one output with
// several quantiles, and holds records out.
func (j *Job) Calibrates() bool {
	outputs := j.Plan.Outputs()
	return j.Spec.Calibrate && len(outputs) == 1 && len(outputs[0].Quantiles) > 1 && (j.Test != nil || j.Validation != nil)
}

// scaling returns what decides whether and how the job's classifier gets a temperature.
func (j *Job) scaling() *heldout.Job {
	of := &heldout.Job{Spec: j.Spec, Plan: j.Plan, Train: j.Train.Manifest}
	if j.Validation != nil {
		of.HeldOut = append(of.HeldOut, j.Validation.Manifest)
	}
	return of
}

// calibrationWarnings warns of a field calibrate that has no effect.
func (j *Job) calibrationWarnings() []dataset.Warning {
	if !j.Spec.Calibrate || j.Calibrates() || j.scaling().CanScale() {
		return nil
	}
	return []dataset.Warning{{Field: "calibrate", Message: "has no effect: it needs data.validation, and one output with several quantiles, " +
		"or with cross_entropy on a trained dense layer; add those, or use " + remedy.Set("calibrate", false)}}
}
