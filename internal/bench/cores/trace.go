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

// keepFaster keeps the shorter time of each part, since other programs only ever lengthen it. If the steps
// differ, it keeps the one with fewer operations: the other had some that are not part of every step.
func (t *Trace) keepFaster(ops []Op) {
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

// recorder times the operations of an engine in CPU time. Its goroutine must be locked to its thread.
type recorder struct {
	eng   *tensor.Engine
	ops   []Op
	last  time.Duration
	clock time.Duration // what reading the clock takes
}

// newRecorder returns a recorder that times the parts of operations, or only whole steps.
func newRecorder(eng *tensor.Engine, parts bool) *recorder {
	r := &recorder{eng: eng, clock: time.Hour}
	for range 1000 {
		before := machine.ThreadTime()
		r.clock = min(r.clock, machine.ThreadTime()-before)
	}
	if parts && eng.Threads() > 1 { // one thread would have the operations inside of tasks timed too, which slows them down
		eng.Serialize(r.run)
	}
	return r
}

// begin discards what was recorded.
func (r *recorder) begin() { r.ops, r.last = nil, machine.ThreadTime() }

// end returns the operations since begin. The last has no parts.
func (r *recorder) end() []Op { return append(r.ops, Op{Before: r.lap()}) }

// lap returns the time since the previous lap.
func (r *recorder) lap() float64 {
	before := r.last
	r.last = machine.ThreadTime()
	return max(r.last-before-r.clock, 0).Seconds()
}

func (r *recorder) run(n int, part func(int)) {
	op := Op{Before: r.lap()}
	op.Parts = make([]float64, n)
	op.Unique, op.Read = r.eng.Traffic(n)
	runtime.Callers(2, op.stack[:])
	r.ops = append(r.ops, op)
	r.lap()
	for i := range n {
		part(i)
		op.Parts[i] = r.lap()
	}
}
