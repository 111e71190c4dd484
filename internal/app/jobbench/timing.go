package jobbench

import (
	"errors"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/perf/survey"
	"github.com/lockstep-ml/lockstep/internal/perf/timeline"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Limit names the bottleneck of a step.
type Limit string

// The limits. Unknown means that a worker had no timeline of a whole step.
const (
	Computing Limit = "computing"
	Link      Limit = "link"
	Data      Limit = "data"
	Straggler Limit = "straggler"
	Unknown   Limit = "unknown"
)

// minLimitFraction of a step must be lost to the link, the data or a straggler for that to be the limit.
const minLimitFraction = 0.25

// minStragglerFraction of a step must be lost to a slow worker for it to be named. Short computations are noisy.
const minStragglerFraction = 0.1

// Timing describes the mean step of a trial.
type Timing struct {
	StepSeconds float64 `json:"step_seconds"`
	Limit       Limit   `json:"limit"`
	// Straggler is the worker that computes a lane slowest, if it is far below the median. It need not be the limit.
	Straggler string `json:"straggler,omitempty"`
	// LinkSeconds is the shortest wait of any worker for the all-reduce: the others also wait for that worker.
	LinkSeconds float64 `json:"link_seconds"`
	// DataSeconds is the longest wait of any worker for its records.
	DataSeconds float64 `json:"data_seconds"`
	// StragglerSeconds is what the step would save if all workers computed as fast as the median one.
	StragglerSeconds float64 `json:"straggler_seconds"`
}

type workerTimeline struct {
	*pb.Member
	spans []*pb.Span
}

// phases holds the seconds of a worker's mean step.
type phases struct{ data, passes, waiting, update float64 }

// timingOf times the later half of a job that has succeeded. It had an all-reduce every round steps.
func timingOf(j *pb.Job, round int64, workers []workerTimeline) (Timing, error) {
	var steps int64
	var seconds float64
	for _, epoch := range j.History {
		steps, seconds = epoch.GlobalStep, seconds+epoch.Seconds
	}

	// start returns the first step of a step's round. Rounds begin anew with each epoch.
	start := func(step int64) int64 { return step - (step-1)%j.StepsPerEpoch%round }
	from := start(steps/2 + 1)
	for _, w := range workers {
		// Spans before the first forward pass may have the last step of another job.
		oldest := slices.IndexFunc(w.spans, func(s *pb.Span) bool { return s.Phase == timeline.Forward.String() })
		for from <= steps && (from != start(from) || oldest < 0 || from <= w.spans[oldest].Step) { // the oldest round may be incomplete
			from++
		}
	}
	if from > steps || len(workers) == 0 {
		if seconds <= 0 {
			return Timing{}, errors.New("the trial was interrupted, and its workers have no timeline of it; measure when the cluster is idle")
		}
		return Timing{StepSeconds: seconds / float64(steps), Limit: Unknown}, nil
	}

	means := make([]phases, len(workers))
	for i, w := range workers {
		means[i] = meanStep(w.spans, from, steps)
	}
	return diagnose(workers, means), nil
}

// meanStep averages the steps from first to last.
func meanStep(spans []*pb.Span, first, last int64) (p phases) {
	sums := map[string]*float64{
		timeline.Data.String(): &p.data, timeline.Forward.String(): &p.passes, timeline.Backward.String(): &p.passes,
		timeline.Waiting.String(): &p.waiting, timeline.Update.String(): &p.update,
	}
	begun, counts := false, false
	for _, s := range spans {
		sum := sums[s.Phase]
		begun = begun || s.Phase == timeline.Forward.String()

		// An update counts if the span before it does. Its own step may be the next, and after a checkpoint it is the end of the job.
		if sum != &p.update {
			counts = begun && sum != nil && s.Step >= first
		}
		if counts {
			*sum += float64(s.Nanos) / 1e9 / float64(last-first+1)
		}
	}
	return p
}

// diagnose finds the limit from the mean step of each worker.
func diagnose(workers []workerTimeline, means []phases) Timing {
	t := Timing{Limit: Computing, LinkSeconds: math.Inf(1)}
	speeds, lanes, longest := map[string]float64{}, 0, 0.0
	var perLane, updates []float64
	for i, p := range means {
		t.StepSeconds = max(t.StepSeconds, p.data+p.passes+p.waiting+p.update, 1e-9) // a coarse clock may see nothing
		t.LinkSeconds, t.DataSeconds = min(t.LinkSeconds, p.waiting), max(t.DataSeconds, p.data)

		perLane, updates = append(perLane, p.passes/float64(len(workers[i].Lanes))), append(updates, p.update)
		speeds[workers[i].WorkerId] = 1 / perLane[i]
		lanes += len(workers[i].Lanes)
		longest = max(longest, p.passes+p.update)
	}

	if slow := survey.FindSlow(speeds); slow != nil {
		even := (lanes + len(workers) - 1) / len(workers)
		if lost := longest - float64(float64(even)*median(perLane)) - median(updates); lost >= minStragglerFraction*t.StepSeconds {
			t.Straggler, t.StragglerSeconds = slow[len(slow)-1].ID, lost
		}
	}

	switch lost := max(t.LinkSeconds, t.DataSeconds, t.StragglerSeconds); {
	case lost < minLimitFraction*t.StepSeconds:
	case lost == t.StragglerSeconds:
		t.Limit = Straggler
	case lost == t.DataSeconds:
		t.Limit = Data
	default:
		t.Limit = Link
	}
	return t
}

// median returns the lower median. It sorts v.
func median(v []float64) float64 {
	slices.Sort(v)
	return v[(len(v)-1)/2]
}
