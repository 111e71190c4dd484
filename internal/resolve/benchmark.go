package resolve

import (
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// minBenchmarkRounds leaves some rounds of local steps to measure after the first, slow ones.
const minBenchmarkRounds = 4

// Benchmark returns the first steps of a resolved job that has a plan and a length, without what would
// interrupt or follow them. It runs on exactly that many workers; 0 keeps the job's own bounds.
func Benchmark(spec *job.Spec, plan *nn.Plan, length, steps, workers int) (*job.Spec, error) {
	if round := plan.LocalSteps(); round > 0 {
		steps = round * max(steps/round, minBenchmarkRounds)
	}
	steps = min(steps, length)

	const never = 1_000_000_000
	settings := []job.Setting{
		// The job's own schedule would be compressed into these steps, or wait for evaluations.
		{Path: "schedule", Value: firstRates(plan, steps)},
		{Path: "steps", Value: steps}, {Path: "checkpoint.every", Value: never},
		{Path: "workers.verify", Value: 0}, {Path: "early_stop"}, {Path: "calibrate"}, {Path: "score_answers"},
	}
	if workers != 0 {
		for _, path := range []string{"workers.min", "workers.max", "workers.prefer"} {
			settings = append(settings, job.Setting{Path: path, Value: workers})
		}
	}
	return spec.With(settings...)
}

// firstRates returns a schedule with the learning rates of a plan's first steps.
func firstRates(plan *nn.Plan, steps int) object {
	const maxParts, minFactor = 1000, 1e-9 // a table of zeros is refused
	factors := make(list, min(steps, maxParts))
	for i := range factors {
		factors[i] = max(plan.RateFactor(i*steps/len(factors)), minFactor)
	}
	return object{"table": object{"factors": factors}}
}
