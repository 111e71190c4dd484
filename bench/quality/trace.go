//go:build linux

package main

import (
	"encoding/json"
	"fmt"
	"math"
)

// trace summarizes the output of `lockstep trace`. All times are in seconds, averaged over the workers.
type trace struct {
	workers int
	steps   map[int]stepTime // steps is indexed by step number, starting at 1.
	// computing holds, for each step, the time that each worker spent in it other than waiting.
	computing map[int][]float64
	// oldest is the last step whose data may be incomplete, because workers keep only their most recent spans.
	oldest int
	// These are the durations of the evaluation before the first step, if there is one, and of the evaluation after the
	// last step.
	firstEvaluation, lastEvaluation float64
}

// stepTime holds the timing of one step. all is the duration of its final attempt, and waiting is the part of that
// spent waiting for the all-reduce. discarded is the time of earlier attempts, which estimated the gradient scale or
// overflowed.
type stepTime struct{ all, waiting, discarded float64 }

// span is an event of a trace.
type span struct {
	Name, Ph string
	Ts, Dur  float64 // microseconds
	Pid      int     // Pid is the worker's number, starting at 1.
	Args     struct{ Step int }
}

func readTrace(text []byte) (trace, error) {
	var file struct{ TraceEvents []span }
	if err := json.Unmarshal(text, &file); err != nil {
		return trace{}, fmt.Errorf("the trace: %w", err)
	}
	byWorker := map[int][]span{}
	for _, s := range file.TraceEvents {
		if s.Ph == "X" {
			byWorker[s.Pid] = append(byWorker[s.Pid], s)
		}
	}
	t := trace{workers: len(byWorker), steps: map[int]stepTime{}, computing: map[int][]float64{}}
	for _, spans := range byWorker {
		t.add(spans)
	}
	return t, nil
}

// add adds one worker's spans to the summary. The spans of each track must be in chronological order.
func (t *trace) add(spans []span) {
	begin, end := math.Inf(1), 0.0 // begin and end delimit the training steps.
	for _, s := range spans {
		switch s.Name {
		case "forward":
			begin = min(begin, s.Ts)
		case "evaluation": // Training ends with the last evaluation. What follows is the delivery of the model.
			end = s.Ts
		}
	}
	t.oldest = max(t.oldest, spans[0].Args.Step)
	unit, last := 1e6*float64(t.workers), lastAttempts(spans)
	computing := map[int]float64{}
	for _, s := range spans {
		step := t.steps[s.Args.Step]
		switch {
		case s.Name == "evaluation" && s.Ts < begin:
			t.firstEvaluation += s.Dur / unit
		case s.Name == "evaluation":
			t.lastEvaluation += s.Dur / unit
		case s.Ts < begin || s.Ts >= end || s.Name == "ring":
		case s.Ts < last[s.Args.Step]:
			step.discarded += s.Dur / unit
		// Between steps, a checkpoint span is the ranks polling each other, which counts as waiting.
		case s.Name == "waiting" || s.Name == "checkpoint":
			step.waiting += s.Dur / unit
			step.all += s.Dur / unit
		default:
			step.all += s.Dur / unit
			computing[s.Args.Step] += s.Dur / 1e6
		}
		t.steps[s.Args.Step] = step
	}
	for step, seconds := range computing {
		t.computing[step] = append(t.computing[step], seconds)
	}
}

// lastAttempts returns the start time of the final attempt, for each step that was attempted more than once. It detects
// a new attempt by a forward pass that follows an update of the same step.
func lastAttempts(spans []span) map[int]float64 {
	began := map[int]float64{}
	var before span
	for _, s := range spans {
		if s.Name == "forward" && before.Name == "update" && before.Args.Step == s.Args.Step {
			began[s.Args.Step] = s.Ts
		}
		if s.Name != "ring" {
			before = s
		}
	}
	return began
}
