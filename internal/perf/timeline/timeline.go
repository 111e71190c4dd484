// Package timeline records what a worker spends its time on.
//
// A worker does two things at once: its training loop computes, and its ring all-reduces gradients. A Recorder has one
// track for each. A track is a sequence of spans, and each span is a phase with a start and an end. The recorder sums
// the time of every phase, and keeps the most recent spans so that they can be inspected afterwards.
//
//	loop  |data| forward | backward |waiting| update |data| forward | …
//	ring                    | sum | | sum | |sum|
//
// Recording a span costs about 0.1 µs and allocates nothing.
package timeline

import (
	"sync"
	"time"
)

// Phase is a kind of activity on which a worker spends time.
type Phase uint8

// These are the phases of the training loop, followed by Ring for the concurrent all-reduce.
const (
	Idle         Phase = iota // not training
	Data                      // waiting for records
	Forward                   // forward pass and loss
	Backward                  // backward pass
	Waiting                   // waiting for the gradient all-reduce, without computing
	Update                    // optimizer step
	Evaluation                // evaluating the model on test or validation data
	Checkpoint                // comparing the replicas and copying the state
	Verification              // recomputing another worker's part of the batch
	Ring                      // all-reduce, which overlaps with the other phases
	Phases                    // the number of phases
)

// String returns the name of the phase, such as "forward".
func (p Phase) String() string {
	return [...]string{"idle", "data", "forward", "backward", "waiting", "update", "evaluation", "checkpoint", "verification", "ring"}[p]
}

// kept is the number of most recent spans that each track retains.
const kept = 4096

// Span is a time interval that a worker spent in one phase.
type Span struct {
	Phase Phase
	Step  int64         // the training step to which the span belongs
	Begin time.Duration // the start of the span, measured from the creation of the Recorder
	Took  time.Duration
	Work  float64 // the batch size that was passed to Recorder.Work, or 0
}

// Totals counts what a worker has done since its recorder was made.
type Totals struct {
	Steps   int64
	Records int64 // the number of records that this worker has processed
	Time    [Phases]time.Duration
	Sent    int64         // the bytes of all-reduce data that this worker has sent
	At      time.Duration // the time of this snapshot, on the recorder's clock
}

// Recorder records the time of one worker. One goroutine calls Enter, Step, Work and Stepped;
// everything else may be called from any goroutine.
type Recorder struct {
	start time.Time

	mu         sync.Mutex // guards the fields below
	job        string
	loop, ring track
	phase      Phase         // the current phase of the training loop
	since      time.Duration // when the current phase began
	step       int64
	work       float64 // the batch size to store in the training loop's next span; set by Recorder.Work
	totals     Totals
	lastStep   Totals // a snapshot of totals at the end of the last step
}

// track is a ring buffer of the most recent spans.
type track struct {
	spans []Span
	next  int
}

// New returns a recorder of a worker that is idle.
func New() *Recorder {
	return &Recorder{start: time.Now(), loop: track{spans: make([]Span, 0, kept)}, ring: track{spans: make([]Span, 0, kept)}}
}

// Start returns the wall-clock time at which the recorder's clock was 0.
func (r *Recorder) Start() time.Time { return r.start }

// Now returns the time on the recorder's clock, which starts at 0 and never jumps.
func (r *Recorder) Now() time.Duration { return time.Since(r.start) }

// Begin attributes all further spans to the given job. It discards the spans of any other job.
func (r *Recorder) Begin(job string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.job != job {
		r.job = job
		r.loop, r.ring = track{spans: r.loop.spans[:0]}, track{spans: r.ring.spans[:0]}
	}
}

// Enter ends the training loop's current phase and begins the next. It returns the phase that ended, so that the caller
// can resume it later.
func (r *Recorder) Enter(next Phase) (was Phase) {
	now := r.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	was = r.phase
	if next != was {
		r.addLocked(&r.loop, was, r.since, now)
		r.phase, r.since = next, now
	}
	return was
}

// Step sets the number of the training step to which all further spans belong.
func (r *Recorder) Step(step int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.step = step
}

// Work records how much the worker is about to compute in its current phase. The argument is the size of the batch,
// measured in records of mean length.
func (r *Recorder) Work(records float64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.work = records
}

// Stepped records that the given number of steps have finished, in which this worker processed the given number of
// records.
func (r *Recorder) Stepped(steps, records int) {
	now := r.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.totals.Steps += int64(steps)
	r.totals.Records += int64(records)
	r.lastStep = r.totalsLocked(now)
}

// Summed records an all-reduce that began at the given time and ends now, and in which this worker sent the given
// number of bytes.
func (r *Recorder) Summed(began time.Duration, sent int) {
	now := r.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.addLocked(&r.ring, Ring, began, now)
	r.totals.Sent += int64(sent)
}

// addLocked adds a span to a track, replacing the oldest span if the track is full. A span of less than a microsecond
// would be invisible, so it is only added to the totals.
func (r *Recorder) addLocked(t *track, p Phase, began, ended time.Duration) {
	r.totals.Time[p] += ended - began
	if p == Idle || ended-began < time.Microsecond {
		return
	}
	s := Span{Phase: p, Step: r.step, Begin: began, Took: ended - began}
	if p != Ring {
		s.Work, r.work = r.work, 0
	}
	if len(t.spans) < cap(t.spans) {
		t.spans = append(t.spans, s)
		return
	}
	t.spans[t.next] = s
	t.next = (t.next + 1) % len(t.spans)
}

// Totals returns the counters so far, including the elapsed time of the current phase.
func (r *Recorder) Totals() Totals {
	now := r.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.totalsLocked(now)
}

func (r *Recorder) totalsLocked(now time.Duration) Totals {
	t := r.totals
	t.Time[r.phase] += now - r.since
	t.At = now
	return t
}

// LastStep returns the counters as they were at the end of the last step.
func (r *Recorder) LastStep() Totals {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.lastStep
}

// Idle reports whether the worker is idle.
func (r *Recorder) Idle() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.phase == Idle
}

// Spans returns the most recent spans of a job: first those of the training loop, then those of the all-reduce, each in
// order. It returns nil if the worker has since worked on another job.
func (r *Recorder) Spans(job string) []Span {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.job != job {
		return nil
	}
	var all []Span
	for _, t := range []*track{&r.loop, &r.ring} {
		all = append(append(all, t.spans[t.next:]...), t.spans[:t.next]...)
	}
	return all
}
