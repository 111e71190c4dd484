package resolve

import (
	"math"

	"github.com/lockstep-ml/lockstep/pkg/job"
)

// minSampleSteps is the number of steps that a training on a sample needs. The default model averages its weights over the
// last hundred steps, which must come well after the start.
const minSampleSteps = 400

// SampleSettings adapts the settings that suit the whole table to a sample of the given number of rows.
//
// A large table has few epochs, a large batch and a tiny validation fraction. On the sample, these would leave the model
// almost untrained, and the user would blame its low score on the new values.
func (j *Fitted) SampleSettings(rows int64, folds int) (settings []job.Setting) {
	validation := j.Spec.Data.Validation.Fraction
	if validation > 0 {
		validation = max(validation, 0.1)
		settings = append(settings, job.Setting{Path: "data.validation.fraction", Value: validation})
	}

	// A job that gives only its steps gets epochs too, or it would repeat the sample for as long as the first training took.
	steps, epochs := j.Length()
	trained := float64(rows) * (1 - 1/float64(folds)) * (1 - validation)
	needed := math.Ceil(float64(min(steps, minSampleSteps)*j.Spec.GlobalBatch) / trained)
	return append(settings, job.Setting{Path: "epochs", Value: max(epochs, int(needed))})
}
