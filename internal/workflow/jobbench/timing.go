package jobbench

import (
	"errors"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/perf/placement"
	"github.com/lockstep-ml/lockstep/internal/perf/survey"
	"github.com/lockstep-ml/lockstep/internal/perf/timeline"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Limit identifies the bottleneck of a training step.
type Limit string

// These are the possible bottlenecks. Unknown means that some worker's timeline did not cover a complete step.
const (
	Computing Limit = "computing"
	Link      Limit = "link"
	Data      Limit = "data"
	Straggler Limit = "straggler"
	Cores     Limit = "cores"
	Unknown   Limit = "unknown"
)

// minLimitFraction is the fraction of a step that must be lost to the network, to data loading or to a straggler before
// that cause is reported as the bottleneck.
const minLimitFraction = 0.25

// minStragglerFraction is how much longer than the median worker a slow worker must take to be reported as a straggler,
// as a fraction of the step time. The threshold is needed because timings of short computations are noisy.
const minStragglerFraction = 0.1

// Timing describes the average training step of a benchmark run on one number of workers.
type Timing struct {
	StepSeconds float64 `json:"step_seconds"`
	Limit       Limit   `json:"limit"`
	// Straggler is the id of the slowest worker, if that worker is much slower than the median. A straggler is not
	// necessarily the bottleneck.
	Straggler string `json:"straggler,omitempty"`
	// LinkSeconds is the time per step that is spent waiting for the network. It is the shortest all-reduce wait among
	// the workers, because the longer waits include waiting for the slowest worker.
	LinkSeconds float64 `json:"link_seconds"`
	// DataSeconds is the time per step that is spent waiting for training data, on the worker that waits longest.
	DataSeconds float64 `json:"data_seconds"`
	// StragglerSeconds is what the step would save if all workers computed as fast as the median one.
	StragglerSeconds float64 `json:"straggler_seconds"`
	// Contention explains which workers wait for a CPU. It is set only if the bottleneck is Cores or Straggler.
	Contention string `json:"contention,omitempty"`
}

// checkCores revises the diagnosis if the workers waited long for a CPU.
//
// Workers that compete for the same cores take turns at being slow. That looks like a straggler or like a slow link,
// although neither is to blame. A worker that is slowed by other programs or by a CPU quota is a real straggler, so it
// keeps that diagnosis and gets an explanation. Such a worker does not explain a slow link.
func (t *Timing) checkCores(ring []placement.Worker) {
	why, shared := placement.Contention(ring)
	if why == "" || t.Limit == Data || t.Limit == Unknown {
		return
	}

	switch {
	case shared:
		t.Limit, t.Contention, t.Straggler = Cores, why, ""
	case t.Limit == Straggler:
		t.Contention = why
	case t.Limit == Computing:
		t.Limit, t.Contention = Cores, why
	}
}

type workerTimeline struct {
	*pb.Member
	spans []*pb.Span
}

// phases holds the average time, in seconds, that a worker spends in each phase of a step.
type phases struct {
	data, passes, waiting, update float64

	work float64 // work is the worker's load per step, in records of average length.
	// waits holds the time that each step waited for the all-reduce, divided by the number of steps. The entries
	// therefore add up to the average wait per step, which is stored in the field named waiting.
	waits []float64
}

// timingOf computes the step time and the bottleneck over the second half of a job that has succeeded. The second
// argument is the length of a round, which is the number of steps between two all-reduces.
func timingOf(j *pb.Job, round int64, workers []workerTimeline) (Timing, error) {
	var steps int64
	var seconds float64
	for _, epoch := range j.History {
		steps, seconds = epoch.GlobalStep, seconds+epoch.Seconds
	}

	// start returns the first step of the round that contains the given step. A round is the run of steps between two
	// all-reduces, and each epoch starts a new one.
	start := func(step int64) int64 { return step - (step-1)%j.StepsPerEpoch%round }
	from := start(steps/2 + 1)
	for _, w := range workers {
		// Ignore the spans before the first forward pass, which may belong to the last step of the worker's previous
		// job.
		oldest := slices.IndexFunc(w.spans, func(s *pb.Span) bool { return s.Phase == timeline.Forward.String() })
		// Advance to the start of a round (the steps between two all-reduces) that the worker's timeline covers
		// completely. The timeline may hold only the end of its oldest round.
		for from <= steps && (from != start(from) || oldest < 0 || from <= w.spans[oldest].Step) {
			from++
		}
	}
	// If a timeline has no complete round, fall back to the mean over the whole job. The bottleneck is then unknown.
	if from > steps || len(workers) == 0 {
		if seconds <= 0 {
			return Timing{}, errors.New("the benchmark's trial job was interrupted, and its workers recorded " +
				"no step timings; measure when the cluster is idle")
		}
		return Timing{StepSeconds: seconds / float64(steps), Limit: Unknown}, nil
	}

	means := make([]phases, len(workers))
	for i, w := range workers {
		means[i] = meanStep(w.spans, from, steps)
	}
	return diagnose(workers, means), nil
}

// meanStep averages the phase durations in a worker's timeline over the steps from first to last, inclusive.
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

		// The step number of an update span is unreliable: it may be the next step or, after a checkpoint, the job's
		// last step. So count an update whenever the span before it was counted.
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

// diagnose determines the step time and the bottleneck from each worker's average phase durations.
func diagnose(workers []workerTimeline, means []phases) Timing {
	t := Timing{Limit: Computing}
	for _, p := range means {
		// Use a positive minimum, because a coarse clock may measure zero.
		t.StepSeconds = max(t.StepSeconds, p.data+p.passes+p.waiting+p.update, 1e-9)
		t.DataSeconds = max(t.DataSeconds, p.data)
	}
	// Take the shortest wait of each step separately. With texts of unequal length, a different worker finishes last in
	// each step.
	for step := range means[0].waits {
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

// findStraggler returns the id of a worker that is much slower than the median, and the seconds per step that are lost
// because of uneven worker speeds. It returns "" and 0 if there is no straggler. The step argument is the step time in
// seconds.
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

	// Compare the longest compute time with an ideal step, in which the lanes are spread evenly over workers of median
	// speed.
	even := math.Ceil(all / float64(len(workers)))
	return slowest.ID, max(longest-float64(even*median(perLane))-median(updates), 0)
}

// computedLanes returns each worker's load and the total load, measured in lanes (fixed slices of the batch) of average
// size.
//
// Texts of unequal length are redistributed among the workers in every step, so the load is taken from the work that
// the workers report. The number of assigned lanes is used only if some worker reports no work.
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
