package cores

import (
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Trace records a training step whose operations were split for the given number of threads, but were run and timed on
// a single thread. Times are in seconds.
type Trace struct {
	Threads int
	Ops     []Op
}

// Op is one operation of the tensor engine. If it has several parts, they can run in parallel (a fork-join).
type Op struct {
	Before float64 // Before is the time spent in single-threaded code since the previous operation.
	Parts  []float64
	// Unique is the total size of the operands in bytes. Read is the sum of the bytes that each part touches, which is
	// larger if parts share an operand.
	Unique, Read int

	stack [24]uintptr
	lap   bool // lap is true if this entry only marks the end of a lap (a timed section of the step).
}

// serial returns the time before and during the operation in which only the calling thread computes.
func (o *Op) serial() float64 {
	if len(o.Parts) == 1 {
		return o.Before + o.Parts[0]
	}
	return o.Before
}

// Name returns the operation's call site, in the form "calling function: engine method".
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

// Forks returns the number of operations that run in parallel. Its second result is how many of them have too few parts
// to keep three quarters of the threads busy.
func (t *Trace) Forks() (all, narrow int) {
	for i := range t.Ops {
		if n := len(t.Ops[i].Parts); n > 1 {
			all++
			if 4*n < 3*t.Threads {
				narrow++
			}
		}
	}
	return all, narrow
}

// Laps returns the simulated duration of each section of the step. The sections end at the calls of Recorder.Lap, and
// the last one ends with the trace.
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

// KeepFaster merges another recording of the same step into the trace. It keeps the shorter time of each part, because
// interference from other programs can only add time. If the recordings have different operations, it keeps the one
// with fewer, because the other includes work that not every step does.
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
	clock  time.Duration // clock is the overhead of reading the clock.
	inPart bool
}

// NewRecorder returns a Recorder that runs the parts of each operation sequentially, and measures the CPU time of each
// part. The calling goroutine must be locked to its OS thread.
//
// If a clock function is given, the engine runs in parallel as usual. The Recorder then uses that clock, and times only
// the sections between calls of Lap.
func NewRecorder(eng *tensor.Engine, now func() time.Duration) *Recorder {
	if now != nil {
		return &Recorder{now: now}
	}
	r := &Recorder{eng: eng, now: machine.ThreadTime, clock: time.Hour}
	for range 1000 {
		before := r.now()
		r.clock = min(r.clock, r.now()-before)
	}
	// Do not trace a single-threaded engine. The operations nested inside its tasks would be timed too, which slows
	// them down.
	if eng.Threads() > 1 {
		eng.Serialize(r.run)
	}
	return r
}

// Begin starts a new recording and discards the previous one.
func (r *Recorder) Begin() { r.ops, r.last = nil, r.now() }

// Lap marks the end of a timed section of the step. If it is called during an operation, the section ends when that
// operation does.
func (r *Recorder) Lap() {
	op := Op{lap: true}
	if !r.inPart {
		op.Before = r.elapsed()
	}
	r.ops = append(r.ops, op)
}

// Without calls the given function, and excludes its time and operations from the trace.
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

// elapsed returns the seconds since its previous call, minus the overhead of reading the clock.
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
