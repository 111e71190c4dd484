//go:build linux

package main

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"slices"

	"gonum.org/v1/gonum/floats"

	"github.com/lockstep-ml/lockstep/internal/bench"
)

// window is the inclusive range of steps over which throughput is measured. Steps are numbered from 1.
type window struct{ first, last int }

func (w window) steps() int { return w.last - w.first + 1 }

// rate returns the throughput within the window, in records per second. seconds holds the duration of every step of the
// job.
func (w window) rate(batch int, seconds []float64) float64 {
	return float64(w.steps()*batch) / floats.Sum(seconds[w.first-1:w.last])
}

// span is an event of `lockstep train --trace`.
type span struct {
	Name     string
	Ts, Dur  float64 // microseconds
	Pid, Tid int
	Args     struct{ Step int }
}

// readTrace reads lockstep's trace file. It sets the run's throughput, the range of steps that was timed, and the
// median times of a step and of its optimizer update.
func (r *run) readTrace(path string, t task) error {
	spans, err := readSpans(path)
	if err != nil {
		return err
	}

	seconds, w := steadySteps(spans, window{t.warmUp() + 1, t.Steps})
	if seconds <= 0 {
		return fmt.Errorf("the trace of %s lacks steps %d to %d, or the last evaluation", t.name, w.first, w.last)
	}
	r.Rate, r.timed = float64(w.steps()*t.batch)/seconds, w
	r.step = medianSeconds(spans, w, "forward", "backward", "update")
	r.update = medianSeconds(spans, w, "update")
	return nil
}

func readSpans(path string) ([]span, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	var trace struct{ TraceEvents []span }
	err = json.Unmarshal(text, &trace)
	return trace.TraceEvents, err
}

// medianSeconds returns the median time per step that the first worker spends in the given phases, over the steps in w.
// Unlike the throughput, it is not affected by occasional work such as hashing the model.
func medianSeconds(spans []span, w window, phases ...string) float64 {
	seconds := make([]float64, w.steps())
	for _, s := range spans {
		if step := s.Args.Step; s.Pid == 1 && s.Tid == 1 && w.first <= step && step <= w.last && slices.Contains(phases, s.Name) {
			seconds[step-w.first] += s.Dur / 1e6
		}
	}
	return bench.Median(seconds)
}

// stepStarts returns the time at which the first worker began each step, in microseconds.
func stepStarts(spans []span) map[int]float64 {
	starts := map[int]float64{}
	for _, s := range spans {
		if _, started := starts[s.Args.Step]; !started && s.Pid == 1 && s.Tid == 1 && (s.Name == "data" || s.Name == "forward") {
			starts[s.Args.Step] = s.Ts
		}
	}
	return starts
}

// steadySteps returns the time that the first worker took for the steps in w. The time includes repeated steps and
// checkpoints, but not evaluations.
//
// It also returns the range of steps that it actually timed. That range excludes old steps that have been dropped from
// the trace. With several workers, it also excludes the last step, which they always recompute for verification.
func steadySteps(spans []span, w window) (seconds float64, timed window) {
	starts, several := stepStarts(spans), false
	var evaluations []span
	for _, s := range spans {
		several = several || s.Pid > 1
		if s.Pid == 1 && s.Tid == 1 && s.Name == "evaluation" {
			evaluations = append(evaluations, s)
		}
	}
	if len(starts) == 0 || len(evaluations) == 0 {
		return 0, w
	}
	oldest := slices.Min(slices.Collect(maps.Keys(starts)))
	w.first = max(w.first, oldest+1) // The oldest step in the trace may be incomplete.
	end := evaluations[len(evaluations)-1].Ts
	if several && w.last > w.first {
		end, w.last = starts[w.last], w.last-1
	}
	begin, ok := starts[w.first]
	if !ok {
		return 0, w
	}
	seconds = end - begin
	for _, e := range evaluations {
		if begin <= e.Ts && e.Ts < end {
			seconds -= e.Dur
		}
	}
	return seconds / 1e6, w
}
