package resolve

import (
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// minBenchmarkRounds is the minimum number of synchronization rounds in the benchmark of a job that uses local SGD. The
// first rounds are slow, so some more are needed for the measurement.
const minBenchmarkRounds = 4

// Benchmark returns a variant of a resolved job that runs only its first steps, without checkpoints, verification,
// early stopping, calibration or scoring. length is the total number of steps of the original job. The variant runs on
// exactly the given number of workers, or within the job's own bounds if workers is 0.
func Benchmark(spec *job.Spec, plan *nn.Plan, length, steps, workers int) (*job.Spec, error) {
	if round := plan.LocalSteps(); round > 0 {
		steps = round * max(steps/round, minBenchmarkRounds)
	}
	steps = min(steps, length)

	const never = 1_000_000_000
	settings := []job.Setting{
		// Replace the schedule with a table of its first rates. The original schedule would be compressed into the few
		// steps of the benchmark, or would wait for evaluations.
		{Path: "schedule", Value: firstRates(plan, steps)},
		{Path: "steps", Value: steps}, {Path: "checkpoint.every", Value: never},
		{Path: "workers.verify", Value: 0}, {Path: "early_stop"}, {Path: "calibrate"}, {Path: "tune_thresholds"}, {Path: "score_answers"},
	}
	if workers != 0 {
		for _, path := range []string{"workers.min", "workers.max", "workers.prefer"} {
			settings = append(settings, job.Setting{Path: path, Value: workers})
		}
	}
	return spec.With(settings...)
}

// firstRates returns a table schedule that reproduces the learning rates of the first steps of the original job.
func firstRates(plan *nn.Plan, steps int) object {
	const maxParts, minFactor = 1000, 1e-9 // The factors must be positive, because a table of zeros is invalid.
	factors := make(list, min(steps, maxParts))
	for i := range factors {
		factors[i] = max(plan.RateFactor(i*steps/len(factors)), minFactor)
	}
	return object{"table": object{"factors": factors}}
}
