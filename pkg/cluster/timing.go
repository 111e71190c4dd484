package cluster

import "time"

// How long the scheduler waits. Steps take from a millisecond to many minutes, so each wait has
// a least time and a least number of steps.

const (
	// settleDelay is the wait after a ring breaks. It gives all members time to report
	// whom they blame, and the sessions of dead members time to break.
	settleDelay = 200 * time.Millisecond
	// backoffMin is the wait after the first failed generation. It doubles with
	// each one that makes no progress, up to backoffMax.
	backoffMin = 200 * time.Millisecond
	backoffMax = 10 * time.Second
	// maxRest is the longest time for which a job trains undisturbed because its last change was slow.
	maxRest = 30 * time.Minute
	// suspension is how long a worker is kept out of a job that it slows, or whose members blame it, but at least
	// suspensionSteps. It doubles with each time, up to maxSuspension or maxSuspensionSteps, until the
	// worker was in for suspensionReset, and at least maxSuspensionSteps.
	suspension         = 30 * time.Second
	suspensionSteps    = 4
	maxSuspension      = 32 * time.Minute
	maxSuspensionSteps = 32
	suspensionReset    = time.Hour
	// flapBackoff is how long a worker stays out of a job if its connection was lost a second
	// time, but at least a step. That doubles, too.
	flapBackoff = 5 * time.Second
	// longAgo is longer than any wait.
	longAgo = 1000 * 24 * time.Hour
)

// Timing records how long a job's steps and its last change of members took, by the times of Progress.
type Timing struct {
	// Startup is the time from the start of the current generation to its first progress; 0 before that.
	Startup time.Duration `json:"startup,omitempty"`
	// At is the time of the generation's last progress.
	At time.Time `json:"at,omitzero"`
	// Steps holds the time per step in the last two intervals between reports; 0 if unknown.
	Steps [2]time.Duration `json:"steps,omitzero"`
}

// Step returns the time of a step, or 0 if it is unknown. It is the shorter of two, because an interval
// may include an evaluation, a checkpoint or a jump of the clock.
func (t Timing) Step() time.Duration {
	if t.Steps[1] == 0 {
		return t.Steps[0]
	}
	return min(t.Steps[0], t.Steps[1])
}

// clock records that the current generation has reached a cursor.
func (j *Job) clock(at time.Time, to Cursor) {
	t, steps := &j.Timing, j.stepsBetween(j.Reached, to)
	switch {
	case steps == 0:
		return
	case t.At.IsZero() && j.Attempts > 0:
		t.Startup = max(at.Sub(j.GenerationAt), 0)
	case !t.At.IsZero() && steps > 0 && at.After(t.At):
		t.Steps = [2]time.Duration{min(at.Sub(t.At)/time.Duration(steps), MaxPass), t.Steps[0]}
	}
	t.At = at
}

// stepsBetween returns the number of steps from one cursor to another.
func (j *Job) stepsBetween(from, to Cursor) int64 {
	return int64(to.Epoch-from.Epoch)*j.StepsPerEpoch + to.Step - from.Step
}

// atLeast returns a time, or that of a number of the job's steps if that is longer.
func (j *Job) atLeast(d time.Duration, steps int) time.Duration {
	return max(d, (time.Duration(steps) * j.Timing.Step()).Round(time.Second))
}

// backoff returns how long a worker stays out, or a ring stays as it is: a time and a number of steps, both doubled n times.
func (j *Job) backoff(d time.Duration, steps, n int) time.Duration {
	n = min(n, 16)
	return j.atLeast(min(d<<n, maxSuspension), min(steps<<n, maxSuspensionSteps))
}

// lossBackoff returns how long a worker stays out after its connection was lost for the nth time.
func (j *Job) lossBackoff(n int) time.Duration {
	if n == 1 {
		return 0
	}
	return j.backoff(flapBackoff, 1, n-2)
}

// remembers reports whether a suspension still counts towards the next.
func (j *Job) remembers(s Suspension, now time.Time) bool {
	return now.Before(s.Until.Add(j.atLeast(suspensionReset, maxSuspensionSteps)))
}

// strikes returns how often a worker was suspended lately.
func (j *Job) strikes(now time.Time, worker string) int {
	if s := j.Suspensions[worker]; j.remembers(s, now) {
		return s.Times
	}
	return 0
}

// pause returns how long some workers stay out if they are suspended now.
func (j *Job) pause(now time.Time, workers []string) (d time.Duration) {
	for _, w := range workers {
		d = max(d, j.backoff(suspension, suspensionSteps, j.strikes(now, w)))
	}
	return d
}

// suspended reports whether a worker must stay out of j now.
func (p *planner) suspended(j *Job, w Worker) bool {
	until, ok := j.Suspended[w.ID]
	if s, known := j.Suspensions[w.ID]; !ok || known && s.Incarnation != w.Incarnation {
		return false // it restarted
	}
	return p.lasts(j, until)
}

// lasts reports whether a suspension from j with this end is still in force.
func (p *planner) lasts(j *Job, until time.Time) bool {
	left := until.Sub(p.now) // if longer than any suspension, it was set by a leader whose clock was ahead
	return left > 0 && left <= j.atLeast(maxSuspension, 2*maxSuspensionSteps)
}

// since returns the time from t to now. The clocks of successive leaders may
// differ: a t in the future counts as long ago, so that no wait becomes too long.
func since(now, t time.Time) time.Duration {
	if now.Before(t) {
		return longAgo
	}
	return now.Sub(t)
}

// due reports whether enough time has passed to try another generation.
func (p *planner) due(j *Job) bool {
	if len(j.Blames) > 0 && since(p.now, j.BrokenAt) < settleDelay {
		return false
	}
	if j.Attempts == 0 || j.GenerationAt.IsZero() {
		return true
	}
	wait := min(backoffMin<<min(j.Attempts-1, 16), backoffMax)
	return since(p.now, j.GenerationAt) >= wait
}

// rested reports whether an intact generation may be changed voluntarily: it has an age, and has made progress.
// If it began with a voluntary change, it has also trained for as long as that change took. A job that waits for
// its client can do none of that, so it counts as rested.
func (p *planner) rested(j *Job, age time.Duration) bool {
	if p.waitsForClient(j) {
		return p.started[j.ID] == nil
	}
	if j.Orderly {
		age = max(age, j.Timing.Startup+min(j.Timing.Startup, maxRest))
	}
	return j.Attempts == 0 && p.started[j.ID] == nil && since(p.now, j.GenerationAt) >= age
}
