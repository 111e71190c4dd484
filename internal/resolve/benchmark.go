package resolve

import "github.com/lockstep-ml/lockstep/pkg/job"

// minBenchmarkRounds leaves some rounds of local steps to measure after the first, slow ones.
const minBenchmarkRounds = 4

// Benchmark returns the first steps of a resolved job that has some local steps and a length, without what would
// interrupt or follow them. It runs on exactly that many workers; 0 keeps the job's own bounds.
func Benchmark(spec *job.Spec, localSteps, length, steps, workers int) (*job.Spec, error) {
	if localSteps > 0 {
		steps = localSteps * max(steps/localSteps, minBenchmarkRounds)
	}

	const never = 1_000_000_000
	warmup := 0.0
	if schedule := spec.Net.Schedule; schedule.Kind != "" {
		warmup = min(number("schedule", schedule, "warmup"), number("schedule", schedule, "max_warmup")*float64(length))
	}

	settings := []job.Setting{
		// The job's own schedule would be compressed into these steps, or wait for evaluations.
		{Path: "schedule", Value: object{"constant": object{"warmup": int(warmup)}}},
		{Path: "steps", Value: min(steps, length)}, {Path: "checkpoint.every", Value: never},
		{Path: "workers.verify", Value: 0}, {Path: "early_stop"}, {Path: "calibrate"}, {Path: "score_answers"},
	}
	if workers != 0 {
		for _, path := range []string{"workers.min", "workers.max", "workers.prefer"} {
			settings = append(settings, job.Setting{Path: path, Value: workers})
		}
	}
	return spec.With(settings...)
}
