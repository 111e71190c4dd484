package prepare

import (
	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/task/heldout"
)

// Calibrates reports whether the job calibrates its prediction intervals. That requires the job's "calibrate" setting,
// a model with a single output that predicts several quantiles, and validation or test records.
func (j *Job) Calibrates() bool {
	outputs := j.Plan.Outputs()
	return j.Spec.Calibrate && len(outputs) == 1 && len(outputs[0].Quantiles) > 1 && (j.Test != nil || j.Validation != nil)
}

// scaling returns the parts of the job that package heldout needs to decide whether and how to calibrate a classifier
// by temperature scaling.
func (j *Job) scaling() *heldout.Job {
	of := &heldout.Job{Spec: j.Spec, Plan: j.Plan, Train: j.Train.Manifest}
	if j.Validation != nil {
		of.HeldOut = append(of.HeldOut, j.Validation.Manifest)
	}
	return of
}

// calibrationWarnings returns a warning if the job's "calibrate" or "tune_thresholds" setting is on, but has no effect.
func (j *Job) calibrationWarnings() []dataset.Warning {
	if j.Spec.TuneThresholds && heldout.Labels(j.Spec, j.Train.Manifest) == nil {
		return []dataset.Warning{{Field: "tune_thresholds", Message: "has no effect, because it needs a table with a multi-label target, " +
			"and one output with binary_cross_entropy; remove tune_thresholds"}}
	}
	if !j.Spec.Calibrate || j.Calibrates() || j.scaling().CanScale() {
		return nil
	}
	return []dataset.Warning{{Field: "calibrate", Message: "has no effect, because calibration needs data.validation, " +
		"and a model with a single output that either predicts several quantiles or is a trained dense layer with cross_entropy; " +
		"change the job accordingly, or use " + remedy.Set("calibrate", false)}}
}
