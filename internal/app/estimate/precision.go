package estimate

import (
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/perf/cost"
	"github.com/lockstep-ml/lockstep/internal/resolve"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
)

const (
	// A precision is suggested for its speed if it makes a job of at least minSeconds minSpeedup times as fast.
	minSpeedup, minSeconds = 1.25, 60
	// int8 is more exact. If it gains enough, mixed must be minMixedSpeedup times as fast to be preferred.
	minMixedSpeedup = 1.1
)

// Precision says which precision a job should set for a number of workers on this machine, and why. It returns "" if
// the job's own is fine, or the job is short. Otherwise it measures the machine.
func Precision(j *prepare.Job, workers int) string {
	c := j.Cost()
	if c.Seconds([]cost.Worker{{}}, cost.Link{}) < minSeconds/2 {
		return ""
	}
	m, err := ThisMachine()
	if err != nil {
		return ""
	}
	e := m.local(c, workers)
	_, advice := m.suggest(j, workers, e.Seconds+ExtraSeconds(j, c, e))
	return advice
}

// suggest returns the precision that a job should set and why, or nothing. The job has a number of workers on
// this machine, where it takes some seconds in all.
func (m Machine) suggest(j *prepare.Job, workers int, seconds float64) (name, advice string) {
	now := j.Cost()
	// What the counts leave out does not get faster: loading the weights, and what timed steps took besides.
	counted := m.local(now, workers).Seconds
	rest := max(seconds-counted, 0)
	speedup := func(c cost.Job) float64 { return (counted + rest) / (m.local(c, workers).Seconds + rest) }
	name, then := m.lowerPrecision(j, workers, func(c cost.Job) bool { return !m.holds(now) || speedup(c) >= minSpeedup })
	switch {
	case name == "" || !m.holds(then):
	case !m.holds(now):
		return name, fmt.Sprintf("%s makes the job fit this machine: it then needs about %.1f GB instead of %.1f GB",
			remedy.Set("precision", name), then.Memory.Need(then.Lanes, m.Threads)/1e9, now.Memory.Need(now.Lanes, m.Threads)/1e9)
	case speedup(then) >= minSpeedup && seconds >= minSeconds && !resolve.RefusedMixed(j.Spec):
		return name, fmt.Sprintf("%s makes the job about %.1f times as fast on this CPU, with slightly different results",
			remedy.Set("precision", name), speedup(then))
	}
	return "", ""
}

// lowerPrecision returns the best lower precision for a job on this machine, and the job's cost with it. The name
// is "" if none would change the job. int8 is preferred only if it gains enough.
func (m Machine) lowerPrecision(j *prepare.Job, workers int, enough func(cost.Job) bool) (name string, c cost.Job) {
	with := func(plan *nn.Plan) cost.Job {
		changed := *j
		changed.Plan = plan
		return changed.Cost()
	}
	if plan, err := j.Plan.WithInt8(true); err == nil && plan.Int8Weights() > j.Plan.Int8Weights() {
		name, c = "int8", with(plan)
	}
	plan, err := j.Plan.WithMixed()
	if err != nil || j.Spec.Net.Mixed {
		return name, c
	}
	mixed := with(plan)
	if mixed.Mixed+mixed.Int8Mixed == 0 || !m.holds(mixed) ||
		name != "" && enough(c) && m.local(c, workers).Seconds < minMixedSpeedup*m.local(mixed, workers).Seconds {
		return name, c
	}
	return "mixed", mixed
}
