//go:build linux

package main

import (
	"encoding/json"
	"fmt"
	"math"
)

// trace is the summary of a file of `lockstep trace`, in seconds. They are means over the workers.
type trace struct {
	workers int
	steps   map[int]stepTime // by their number, from 1
	// oldest is the number of the last step that may be incomplete, because workers keep only their last spans.
	oldest int
	// The evaluations before the first step, if there is one, and after the last.
	firstEvaluation, lastEvaluation float64
}

// stepTime is a step, and the part of it that waits for the ring. They are those of its last attempt; discarded is the
// time of the others, which are probes or have overflowed.
type stepTime struct{ all, waiting, discarded float64 }

// span is an event of a trace.
type span struct {
	Name, Ph string
	Ts, Dur  float64 // microseconds
	Pid      int     // the worker, from 1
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
	t := trace{workers: len(byWorker), steps: map[int]stepTime{}}
	for _, spans := range byWorker {
		t.add(spans)
	}
	return t, nil
}

// add adds the spans of one worker. Those of each track are in order.
func (t *trace) add(spans []span) {
	begin, end := math.Inf(1), 0.0 // of all steps
	for _, s := range spans {
		switch s.Name {
		case "forward":
			begin = min(begin, s.Ts)
		case "evaluation": // what follows the last one is the delivery
			end = s.Ts
		}
	}
	t.oldest = max(t.oldest, spans[0].Args.Step)
	unit, last := 1e6*float64(t.workers), lastAttempts(spans)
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
		case s.Name == "waiting" || s.Name == "checkpoint": // between steps, the latter is the ranks' poll
			step.waiting += s.Dur / unit
			fallthrough
		default:
			step.all += s.Dur / unit
		}
		t.steps[s.Args.Step] = step
	}
}

// lastAttempts returns when the last attempt began, for the steps that have several. Only there does a forward pass follow an update.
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
