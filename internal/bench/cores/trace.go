package cores

import (
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Trace is a step, divided for a number of threads and timed on one. Times are seconds.
type Trace struct {
	Threads int
	Ops     []Op
}

// Op is an operation of the tensor engine. With several parts it is a fork-join.
type Op struct {
	Before float64 // the serial code since the previous operation
	Parts  []float64
	// Unique and Read are bytes, as tensor.Engine.Traffic counts them.
	Unique, Read int

	stack [24]uintptr
	lap   bool // it only ends a lap
}

// serial returns the time in which only the calling thread computes.
func (o *Op) serial() float64 {
	if len(o.Parts) == 1 {
		return o.Before + o.Parts[0]
	}
	return o.Before
}

// Name returns the function that called the engine, and the method that it called.
func (o *Op) Name() string {
	var method string
	for frames := runtime.CallersFrames(o.stack[:]); ; {
		f, more := frames.Next()
		name := strings.NewReplacer("(*", "", ")", "").Replace(f.Function[strings.LastIndex(f.Function, "/")+1:])
		switch {
		case strings.HasPrefix(name, "tensor."):
			method = name[strings.LastIndex(name, ".")+1:]
		case method != "":
			return name + ": " + method
		}
		if !more {
			return "end of the step"
		}
	}
}

// Work returns the time of the step on one thread.
func (t *Trace) Work() (seconds float64) {
	for i := range t.Ops {
		seconds += t.Ops[i].Before
		for _, p := range t.Ops[i].Parts {
			seconds += p
		}
	}
	return seconds
}

// Forks returns the number of fork-joins, and of those that have parts for less than three quarters of the threads.
func (t *Trace) Forks() (all, narrow int) {
	for i := range t.Ops {
		if n := len(t.Ops[i].Parts); n > 1 {
			if all++; 4*n < 3*t.Threads {
				narrow++
			}
		}
	}
	return all, narrow
}

// Laps returns the simulated times between the calls of Recorder.Lap. The last one ends with the trace.
func (t *Trace) Laps() (laps []time.Duration) {
	seconds := 0.0
	for i, forked := range server(t.Threads).replay(t) {
		seconds += t.Ops[i].serial() + forked
		if t.Ops[i].lap {
			laps = append(laps, time.Duration(seconds*float64(time.Second)))
			seconds = 0
		}
	}
	return laps
}

// KeepFaster keeps the shorter time of each part, since other programs only ever lengthen it. If the steps
// differ, it keeps the one with fewer operations: the other had some that are not part of every step.
func (t *Trace) KeepFaster(ops []Op) {
	if !slices.EqualFunc(t.Ops, ops, func(a, b Op) bool { return len(a.Parts) == len(b.Parts) }) {
		if t.Ops == nil || len(ops) < len(t.Ops) {
			t.Ops = ops
		}
		return
	}
	for i := range ops {
		kept := &t.Ops[i]
		kept.Before = min(kept.Before, ops[i].Before)
		for k, p := range ops[i].Parts {
			kept.Parts[k] = min(kept.Parts[k], p)
		}
	}
}

// Recorder times the operations of an engine.
type Recorder struct {
	eng    *tensor.Engine
	now    func() time.Duration
	ops    []Op
	last   time.Duration
	clock  time.Duration // what reading the clock takes
	inPart bool
}

// NewRecorder returns a recorder that runs the parts of operations one after the other, and times each in CPU time. Its
// goroutine must be locked to its thread. If now is not nil, the engine keeps its threads, and that clock times only laps.
func NewRecorder(eng *tensor.Engine, now func() time.Duration) *Recorder {
	if now != nil {
		return &Recorder{now: now}
	}
	r := &Recorder{eng: eng, now: machine.ThreadTime, clock: time.Hour}
	for range 1000 {
		before := r.now()
		r.clock = min(r.clock, r.now()-before)
	}
	if eng.Threads() > 1 { // one thread would have the operations inside of tasks timed too, which slows them down
		eng.Serialize(r.run)
	}
	return r
}

// Begin discards what was recorded.
func (r *Recorder) Begin() { r.ops, r.last = nil, r.now() }

// Lap ends a lap. Within an operation, the lap ends with that operation.
func (r *Recorder) Lap() {
	op := Op{lap: true}
	if !r.inPart {
		op.Before = r.elapsed()
	}
	r.ops = append(r.ops, op)
}

// Without calls work, and leaves it out of the trace.
func (r *Recorder) Without(work func()) {
	ops := append(r.ops, Op{Before: r.elapsed()})
	r.ops = nil
	work()
	r.ops, r.last = ops, r.now()
}

// End ends the last lap, and returns the operations since Begin.
func (r *Recorder) End() []Op {
	r.Lap()
	return r.ops
}

// elapsed returns the seconds since its previous call.
func (r *Recorder) elapsed() float64 {
	before := r.last
	r.last = r.now()
	return max(r.last-before-r.clock, 0).Seconds()
}

func (r *Recorder) run(n int, part func(int)) {
	op := Op{Before: r.elapsed()}
	op.Parts = make([]float64, n)
	op.Unique, op.Read = r.eng.Traffic(n)
	runtime.Callers(2, op.stack[:])
	r.ops = append(r.ops, op)
	r.elapsed()
	r.inPart = true
	for i := range n {
		part(i)
		op.Parts[i] = r.elapsed()
	}
	r.inPart = false
}
