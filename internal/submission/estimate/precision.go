package estimate

import (
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/jobs/resolve"
	"github.com/lockstep-ml/lockstep/internal/perf/cost"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

const (
	// A lower precision is suggested for speed only if the job takes at least minSeconds and would become at least
	// minSpeedup times as fast.
	minSpeedup, minSeconds = 1.25, 60
	// minMixedSpeedup decides between int8 and mixed precision when both would speed up a job enough. Int8 is more
	// accurate, so mixed precision is suggested only if it is at least minMixedSpeedup times as fast as int8.
	minMixedSpeedup = 1.1
)

// Precision returns advice to lower the job's precision, for training with the given number of workers on this machine.
// It returns "" if the current precision is fine. It benchmarks the machine, unless the job is too short for the advice
// to matter.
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

// suggest returns the name of a lower precision that the job should use, and advice for the user. Both are empty if
// there is nothing to gain. The seconds argument is the job's total predicted duration on this machine with the given
// number of workers.
func (m Machine) suggest(j *prepare.Job, workers int, seconds float64) (name, advice string) {
	now := j.Cost()
	// A lower precision speeds up only the arithmetic that the cost model counts. The rest of the job's time stays the
	// same: loading the weights, and any overhead that was found by timing real steps.
	counted := m.local(now, workers).Seconds
	rest := max(seconds-counted, 0)
	speedup := func(c cost.Job) float64 { return (counted + rest) / (m.local(c, workers).Seconds + rest) }
	name, then := m.lowerPrecision(j, workers, func(c cost.Job) bool { return !m.fitsInMemory(now) || speedup(c) >= minSpeedup })
	switch {
	case name == "" || !m.fitsInMemory(then):
	case !m.fitsInMemory(now):
		return name, fmt.Sprintf("%s makes the job fit this machine: it then needs about %.1f GB instead of %.1f GB",
			remedy.Set("precision", name), then.Memory.Need(then.Lanes, m.Threads)/1e9, now.Memory.Need(now.Lanes, m.Threads)/1e9)
	case speedup(then) >= minSpeedup && seconds >= minSeconds && !resolve.RefusedMixed(j.Spec):
		return name, fmt.Sprintf("%s makes the job about %.1f times as fast on this CPU, with slightly different results",
			remedy.Set("precision", name), speedup(then))
	}
	return "", ""
}

// lowerPrecision returns the best lower precision for a job on this machine, "int8" or "mixed", and the job's cost at
// that precision. The name is "" if neither would change the job. The callback reports whether a cost is a sufficient
// improvement. If both precisions apply, int8 is chosen only if its cost is sufficient.
func (m Machine) lowerPrecision(j *prepare.Job, workers int, enough func(cost.Job) bool) (name string, c cost.Job) {
	with := func(plan *nn.Plan) cost.Job {
		changed := *j
		changed.Plan = plan
		return changed.Cost()
	}
	plan, err := j.Plan.WithMixed(resolve.AllowsTaps(j.Spec))
	if err != nil {
		return "", c
	}

	// Derive the int8 plan from the mixed one, so that its convolutions follow the same edition. Also compare the tensors
	// that are read only in int8, because int8_training keeps the original weights in memory too.
	frozen, err := plan.WithInt8(true)
	if err == nil && (frozen.Int8Weights() > j.Plan.Int8Weights() || len(frozen.Int8Tensors()) > len(j.Plan.Int8Tensors())) {
		name, c = "int8", with(frozen)
	}
	if j.Spec.Net.Mixed {
		return name, c
	}

	mixed := with(plan)
	if mixed.Mixed+mixed.Int8Mixed == 0 || !m.fitsInMemory(mixed) ||
		name != "" && enough(c) && m.local(c, workers).Seconds < minMixedSpeedup*m.local(mixed, workers).Seconds {
		return name, c
	}
	return "mixed", mixed
}
