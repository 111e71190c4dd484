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

// minStragglerFraction of a step is what a slow worker must take longer than the median one would, to be named. Short computations are noisy.
const minStragglerFraction = 0.1

// Timing describes the mean step of a trial.
type Timing struct {
	StepSeconds float64 `json:"step_seconds"`
	Limit       Limit   `json:"limit"`
	// Straggler is the worker that computes slowest, if it is far below the median. It need not be the limit.
	Straggler string `json:"straggler,omitempty"`
	// LinkSeconds is the shortest wait of any worker for the all-reduce of a step: the others also wait for that worker.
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
type phases struct {
	data, passes, waiting, update float64

	work  float64   // in records of mean length; 0 for a worker of release 0.8
	waits []float64 // what each step adds to waiting
}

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
	p.waits = make([]float64, last-first+1)
	steps := float64(len(p.waits))

	begun, counts := false, false
	for _, s := range spans {
		sum := sums[s.Phase]
		begun = begun || s.Phase == timeline.Forward.String()

		// An update counts if the span before it does. Its own step may be the next, and after a checkpoint it is the end of the job.
		if sum != &p.update {
			counts = begun && sum != nil && s.Step >= first && s.Step <= last
		}
		if !counts {
			continue
		}

		seconds := float64(s.Nanos) / 1e9 / steps
		*sum += seconds
		p.work += s.Work / steps
		if sum == &p.waiting {
			p.waits[s.Step-first] += seconds
		}
	}
	return p
}

// diagnose finds the limit from the mean step of each worker.
func diagnose(workers []workerTimeline, means []phases) Timing {
	t := Timing{Limit: Computing}
	for _, p := range means {
		t.StepSeconds = max(t.StepSeconds, p.data+p.passes+p.waiting+p.update, 1e-9) // a coarse clock may see nothing
		t.DataSeconds = max(t.DataSeconds, p.data)
	}
	for step := range means[0].waits { // with texts of unequal length, another worker is last in each
		shortest := math.Inf(1)
		for _, p := range means {
			shortest = min(shortest, p.waits[step])
		}
		t.LinkSeconds += shortest
	}
	t.Straggler, t.StragglerSeconds = findStraggler(workers, means, t.StepSeconds)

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

// findStraggler returns Timing.Straggler and Timing.StragglerSeconds for a step of some seconds.
func findStraggler(workers []workerTimeline, means []phases, step float64) (id string, lost float64) {
	lanes, all := computedLanes(workers, means)
	speeds, passes := map[string]float64{}, map[string]float64{}
	var perLane, updates []float64
	var longest float64
	for i, p := range means {
		perLane, updates = append(perLane, p.passes/lanes[i]), append(updates, p.update)
		speeds[workers[i].WorkerId], passes[workers[i].WorkerId] = 1/perLane[i], p.passes
		longest = max(longest, p.passes+p.update)
	}

	slow := survey.FindSlow(speeds)
	if slow == nil {
		return "", 0
	}
	slowest := slow[len(slow)-1]
	if passes[slowest.ID]*(1-slowest.Speed) < minStragglerFraction*step {
		return "", 0
	}

	even := math.Ceil(all / float64(len(workers)))
	return slowest.ID, max(longest-float64(even*median(perLane))-median(updates), 0)
}

// computedLanes returns the work of each worker, and of all, in lanes of mean size. Texts of unequal length are
// divided anew in every step, so the assigned lanes count only if a worker does not report its work.
func computedLanes(workers []workerTimeline, means []phases) (lanes []float64, all float64) {
	var work float64
	for i, w := range workers {
		lanes = append(lanes, float64(len(w.Lanes)))
		all += lanes[i]
		work += means[i].work
	}

	if !slices.ContainsFunc(means, func(p phases) bool { return p.work == 0 }) {
		for i, p := range means {
			lanes[i] = all * p.work / work
		}
	}
	return lanes, all
}

// median returns the lower median. It sorts v.
func median(v []float64) float64 {
	slices.Sort(v)
	return v[(len(v)-1)/2]
}
