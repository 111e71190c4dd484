package resume

import (
	"path/filepath"
	"strings"

	"github.com/lockstep-ml/lockstep/pkg/job"
)

// Fit is an interrupted training of a PyTorch module.
type Fit struct {
	Dir string `json:"dir"`
	// Seed is absent if release 0.6 began it, which chose none.
	Seed *uint64 `json:"seed,omitempty"`
	// Legacy means that release 0.7 or older began it. Its checkpoint fits only the job that such a release would write.
	Legacy bool `json:"legacy"`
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
		fits = append(fits, fit)
	}
	return fits
}
