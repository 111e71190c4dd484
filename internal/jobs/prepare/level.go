package prepare

import "github.com/lockstep-ml/lockstep/internal/base/buildinfo"

// FeatureLevel returns the feature level that a worker needs to train the job (see buildinfo.FeatureLevel). The worker
// must understand the job's fields, and must also be able to read the model that the job starts from.
func (j *Job) FeatureLevel() int {
	if j.Start == nil {
		return j.Spec.FeatureLevel()
	}
	return max(j.Spec.FeatureLevel(), buildinfo.LevelOfRelease(j.Start.OldestReader))
}
