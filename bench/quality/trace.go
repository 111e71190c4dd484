//go:build linux

package main

import (
	"encoding/json"
	"fmt"
	"math"
	"slices"
)

// trace is the summary of a file of `lockstep trace`, in seconds. They are means over the workers.
type trace struct {
	workers int
	steps   map[int]stepTime  // by their number, from 1
	waits   map[int][]float64 // of each worker in those steps
	// oldest is the number of the last step that may be incomplete, because workers keep only their last spans.
	oldest int
	// The evaluations before the first step, if there is one, and after the last.
	firstEvaluation, lastEvaluation float64
}

// stepTime is a step, the part of it that waits for the ring, and the time for which the ring is busy. They are those
// of its last attempt; discarded is the time of the others, which are probes or have overflowed.
type stepTime struct{ all, waiting, ring, discarded float64 }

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
	t := trace{workers: len(byWorker), steps: map[int]stepTime{}, waits: map[int][]float64{}}
	for _, spans := range byWorker {
		t.add(spans)
	}
	return t, nil
}

// add adds the spans of one worker. Those of each track are in order.
func (t *trace) add(spans []span) {
	begin, end, busy := math.Inf(1), 0.0, 0.0 // of all steps; until when the ring was busy
	for _, s := range spans {
		switch s.Name {
		case "forward":
			begin = min(begin, s.Ts)
		case "evaluation": // what follows the last one is the delivery
			end = s.Ts
		}
	}
	t.oldest = max(t.oldest, spans[0].Args.Step)
	if i := slices.IndexFunc(spans, func(s span) bool { return s.Name == "ring" }); i >= 0 {
		t.oldest = max(t.oldest, spans[i].Args.Step)
	}
	unit, last := 1e6*float64(t.workers), lastAttempts(spans)
	waits := map[int]float64{}
	for _, s := range spans {
		step := t.steps[s.Args.Step]
		switch {
		case s.Name == "evaluation" && s.Ts < begin:
			t.firstEvaluation += s.Dur / unit
		case s.Name == "evaluation":
			t.lastEvaluation += s.Dur / unit
		case s.Ts < begin || s.Ts >= end:
		case s.Ts < last[s.Args.Step]:
			if s.Name != "ring" {
				step.discarded += s.Dur / unit
			}
		case s.Name == "ring":
			step.ring += max(0, s.Ts+s.Dur-max(s.Ts, busy)) / unit
			busy = max(busy, s.Ts+s.Dur)
		case s.Name == "waiting" || s.Name == "checkpoint": // between steps, the latter is the ranks' poll
			step.waiting += s.Dur / unit
			waits[s.Args.Step] += s.Dur / 1e6
			fallthrough
		default:
			step.all += s.Dur / unit
		}
		t.steps[s.Args.Step] = step
	}
	for step, wait := range waits {
		t.waits[step] = append(t.waits[step], wait)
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
