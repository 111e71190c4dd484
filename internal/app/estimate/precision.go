package estimate

import (
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/base/cost"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
)

// A precision is suggested for its speed if it makes a job of at least minSeconds minSpeedup times as fast.
const minSpeedup, minSeconds = 1.25, 60

// Precision says which precision a job should set for a number of workers on this machine, and why. It returns "" if
// the job's own is fine, or the job is short. Otherwise it measures the machine.
func Precision(j *prepare.Job, workers int) string {
	if j.Cost().Seconds([]cost.Worker{{}}, cost.Link{}) < minSeconds/2 {
		return ""
	}
	m, err := ThisMachine()
	if err != nil {
		return ""
	}
	name, other := lowerPrecision(j)
	return m.suggest(j, other, name, workers, m.local(j.Cost(), workers).Seconds)
}

// lowerPrecision returns the job with precision: mixed, or with int8 if that computes the same. It returns nil
// if neither would change the job.
func lowerPrecision(j *prepare.Job) (name string, other *prepare.Job) {
	plan, err := j.Plan.WithMixed()
	if err != nil || plan.MixedWeights() == j.Plan.MixedWeights() && plan.Int8Weights() == j.Plan.Int8Weights() {
		return "", nil
	}
	changed := *j
	if changed.Plan = plan; plan.Cost(nil).Mixed == 0 {
		return "int8", &changed
	}
	return "mixed", &changed
}

// suggest says why a job should set a precision, which makes it the other job, or returns "". It has a number
// of workers on this machine, where it takes some seconds.
func (m Machine) suggest(j, other *prepare.Job, name string, workers int, seconds float64) string {
	if other == nil {
		return ""
	}
	now, then := j.Cost(), other.Cost()
	if !m.holds(then, 1) {
		return ""
	}
	if !m.holds(now, 1) {
		return fmt.Sprintf("precision: %s makes the job fit this machine: it then needs about %.1f GB instead of %.1f GB",
			name, then.Memory.Need(then.Lanes, m.Threads)/1e9, now.Memory.Need(now.Lanes, m.Threads)/1e9)
	}
	if speedup := m.local(now, workers).Seconds / m.local(then, workers).Seconds; speedup >= minSpeedup && seconds >= minSeconds {
		return fmt.Sprintf("precision: %s makes the job about %.1f times as fast on this CPU, with slightly different results", name, speedup)
	}
	return ""
}
