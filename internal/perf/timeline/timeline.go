// Package timeline records what a worker spends its time on.
//
// A worker does two things at once: its loop computes, and its ring sums gradients. A Recorder
// has a track for each. A track is a sequence of spans; each is a phase with a beginning and an
// end. The recorder adds up the time of every phase, and keeps the last spans, so that one can
// look at what happened after it did.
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

// Phase is a kind of work.
type Phase uint8

// The phases of the loop, and that of the ring.
const (
	Idle         Phase = iota // between trainings
	Data                      // waits for records
	Forward                   // forward pass and loss
	Backward                  // backward pass
	Waiting                   // waits for the sum of the gradients, while nothing is computed
	Update                    // optimizer
	Evaluation                // measures the model on test or validation data
	Checkpoint                // compares the replicas, and copies the state
	Verification              // recomputes the lanes of another worker
	Ring                      // sums over the ring, at the same time as the others
	Phases                    // the number of phases
)

// String returns the name of the phase, such as "forward".
func (p Phase) String() string {
	return [...]string{"idle", "data", "forward", "backward", "waiting", "update", "evaluation", "checkpoint", "verification", "ring"}[p]
}

// kept is the number of spans that a track keeps.
const kept = 4096

// Span is a stretch of time on one track.
type Span struct {
	Phase Phase
	Step  int64         // the step of the job that it belongs to
	Begin time.Duration // on the recorder's clock
	Took  time.Duration
	Work  float64 // see Recorder.Work
}

// Totals counts what a worker has done since its recorder was made.
type Totals struct {
	Steps   int64
	Records int64 // of this worker's lanes
	Time    [Phases]time.Duration
	Sent    int64         // bytes of sums that went to the right neighbour
	At      time.Duration // when this was counted, on the recorder's clock
}

// Recorder records the time of one worker. One goroutine calls Enter, Step, Work and Stepped;
// everything else may be called from any goroutine.
type Recorder struct {
	start time.Time

	mu         sync.Mutex // guards what follows
	job        string
	loop, ring track
	phase      Phase         // the present one of the loop
	since      time.Duration // when it began
	step       int64
	work       float64 // for the next span of the loop
	totals     Totals
	lastStep   Totals // as they were when the last step ended
}

// track is a ring buffer with the last spans.
type track struct {
	spans []Span
	next  int
}

// New returns a recorder of a worker that is idle.
func New() *Recorder {
	return &Recorder{start: time.Now(), loop: track{spans: make([]Span, 0, kept)}, ring: track{spans: make([]Span, 0, kept)}}
}

// Start returns when the recorder's clock was 0.
func (r *Recorder) Start() time.Time { return r.start }

// Now returns the time on the recorder's clock, which starts at 0 and never jumps.
func (r *Recorder) Now() time.Duration { return time.Since(r.start) }

// Begin records that the spans from now on belong to a job. It forgets those of another one.
func (r *Recorder) Begin(job string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.job != job {
		r.job = job
		r.loop, r.ring = track{spans: r.loop.spans[:0]}, track{spans: r.ring.spans[:0]}
	}
}

// Enter ends the loop's present phase and begins the next. It returns the phase that has
// ended, to which the caller may want to return.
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

// Step records that the spans from now on belong to this step.
func (r *Recorder) Step(step int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.step = step
}

// Work records that the present span begins to compute a batch of this size, in records of mean length.
func (r *Recorder) Work(records float64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.work = records
}

// Stepped records that steps have ended, with this number of records on this worker.
func (r *Recorder) Stepped(steps, records int) {
	now := r.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.totals.Steps += int64(steps)
	r.totals.Records += int64(records)
	r.lastStep = r.totalsLocked(now)
}

// Summed records a sum over the ring that began at that time and ends now, and for which this
// worker sent this many bytes.
func (r *Recorder) Summed(began time.Duration, sent int) {
	now := r.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.addLocked(&r.ring, Ring, began, now)
	r.totals.Sent += int64(sent)
}

// addLocked adds a span to a track, in place of the oldest if it is full. Spans of less than a
// microsecond, which nobody would see, only count.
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

// Totals returns what was counted so far. The present phase counts up to now.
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

// LastStep returns what had been counted when the last step ended.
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

// Spans returns the last spans of a job, those of each track in order. It returns none if the
// worker has worked on another job since.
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
