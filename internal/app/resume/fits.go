package resume

import (
	"path/filepath"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// Fit is an interrupted training of a PyTorch module.
type Fit struct {
	Dir string `json:"dir"`
	// Seed is absent if release 0.6 began it, which chose none.
	Seed *uint64 `json:"seed,omitempty"`
	// Legacy means that release 0.7 or older began it. Its checkpoint fits only the job that such a release would write.
	Legacy bool `json:"legacy"`
	// Draws is PlannedDraws if release 0.8 began it, which fed no job with a plan.
	Draws int `json:"draws,omitempty"`
}

// PlannedDraws returns the number of epochs that were written ahead for a job with the field scale; otherwise 0.
func PlannedDraws(spec *job.Spec) int {
	if spec.Scale == nil || spec.FeedSteps > 0 {
		return 0
	}
	return max(spec.Draws, 1)
}

// Fits returns the interrupted trainings of the modules with a name, the most recently used first.
func (s Store) Fits(r job.Reader, name string) (fits []Fit) {
	for _, t := range s.list() {
		if !strings.HasPrefix(filepath.Base(t.dir), name+"-") || !strings.Contains(t.Job.Spec, moduleWeights) {
			continue
		}
		spec, err := r.Decode(t.path(jobFile), []byte(t.Job.Spec), nil)
		if err != nil || spec.Name != name {
			continue
		}

		fit := Fit{Dir: t.dir, Legacy: t.BegunBy == ""}
		if spec.Has("seed") {
			fit.Seed = &spec.Seed
		}
		if t.BegunBy == defaults.Release08.Release() {
			fit.Draws = PlannedDraws(spec)
		}
		fits = append(fits, fit)
	}
	return fits
}
