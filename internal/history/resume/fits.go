package resume

import (
	"path/filepath"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// Fit describes an interrupted training of a PyTorch module, which was started by lockstep.torch.fit.
type Fit struct {
	Dir string `json:"dir"`
	// Seed is the job's random seed. It is nil if release 0.6 began the training, because that release set none.
	Seed *uint64 `json:"seed,omitempty"`
	// Legacy is true if release 0.7 or older began the training. Its checkpoint then matches only a job in the form
	// that such a release would write.
	Legacy bool `json:"legacy"`
	// Draws is the number of epochs of data that were written in advance (see [PlannedDraws]). It is set only if
	// release 0.8 began the training. That release could not stream batches to a job that has a scale section, which
	// plans the job for several machines.
	Draws int `json:"draws,omitempty"`
}

// PlannedDraws returns the number of epochs of data that were written in advance for a job with a scale section. It
// returns 0 if the job has no such section, or if its batches are streamed.
func PlannedDraws(spec *job.Spec) int {
	if spec.Scale == nil || spec.FeedSteps > 0 {
		return 0
	}
	return max(spec.Draws, 1)
}

// Fits returns the interrupted trainings of PyTorch modules with the given job name, most recently used first.
func (s Store) Fits(r job.Reader, name string) (fits []Fit) {
	for _, t := range s.list() {
		if !strings.HasPrefix(filepath.Base(t.dir), name+"-") || !strings.Contains(t.Job.Spec, job.ModuleWeights) {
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
