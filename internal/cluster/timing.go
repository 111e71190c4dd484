package cluster

import "time"

// This file defines the scheduler's delays and backoffs. A training step can take anything from a millisecond to many
// minutes, so each delay has both a minimum time and a minimum number of steps.

const (
	// settleDelay is how long the scheduler waits after a ring breaks. The delay gives all members time to report which
	// worker they blame, and gives the connections of dead members time to close.
	settleDelay = 200 * time.Millisecond
	// backoffMin is the delay before a job is restarted after a start that made no progress. It doubles with each
	// further such start, up to backoffMax.
	backoffMin = 200 * time.Millisecond
	backoffMax = 10 * time.Second
	// maxRest caps the cool-down after a planned change of a job's workers. The job normally trains for as long as the
	// change took before the scheduler changes its workers again, but it need not train for longer than maxRest.
	maxRest = 30 * time.Minute
	// A worker that slows a job down, or that other members blame for a broken ring, is kept out of the job with
	// exponential backoff. Each of the following periods is given as a time and as a number of steps, and the longer of
	// the two applies.
	//
	// The first exclusion lasts for suspension or suspensionSteps. Each further exclusion lasts twice as long, up to
	// maxSuspension or maxSuspensionSteps. The backoff starts over once suspensionReset or maxSuspensionSteps has
	// passed since the last exclusion ended.
	suspension         = 30 * time.Second
	suspensionSteps    = 4
	maxSuspension      = 32 * time.Minute
	maxSuspensionSteps = 32
	suspensionReset    = time.Hour
	// flapBackoff is how long a worker stays out of a job after losing its connection for the second time. The worker
	// stays out for at least one step, and the time doubles with each further loss.
	flapBackoff = 5 * time.Second
	// longAgo is a duration that is longer than any delay of the scheduler.
	longAgo = 1000 * 24 * time.Hour
)

// Timing records how long a job's steps take, and how long its latest start took. The durations are derived from the
// timestamps of [Progress] operations.
type Timing struct {
	// Startup is the time from the start of the job's current set of workers to their first progress. It is 0 until
	// then.
	Startup time.Duration `json:"startup,omitempty"`
	// At is when the current workers last reported progress.
	At time.Time `json:"at,omitzero"`
	// Steps holds the time per step in each of the last two intervals between progress reports. An entry is 0 if it is
	// unknown.
	Steps [2]time.Duration `json:"steps,omitzero"`
}

// Step returns the duration of a step, or 0 if it is unknown. It takes the shorter of the last two measurements,
// because one of them may include an evaluation, a checkpoint or a jump of the clock.
func (t Timing) Step() time.Duration {
	if t.Steps[1] == 0 {
		return t.Steps[0]
	}
	return min(t.Steps[0], t.Steps[1])
}

// recordTiming updates the job's measured startup time and step time. Its arguments are the time of a progress report,
// and the training position that the workers have reported.
func (j *Job) recordTiming(at time.Time, to Cursor) {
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

// stepsBetween returns the number of training steps from the first position to the second. It is negative if the second
// position is the earlier one.
func (j *Job) stepsBetween(from, to Cursor) int64 {
	return int64(to.Epoch-from.Epoch)*j.StepsPerEpoch + to.Step - from.Step
}

// atLeast returns the longer of two durations: d, and the time that the job takes for the given number of training
// steps.
func (j *Job) atLeast(d time.Duration, steps int) time.Duration {
	return max(d, (time.Duration(steps) * j.Timing.Step()).Round(time.Second))
}

// backoff returns the delay after n doublings of an exponential backoff. The initial delay is given both as a duration
// and as a number of training steps, and the longer of the two applies. The duration is capped at maxSuspension, and
// the number of steps at maxSuspensionSteps.
func (j *Job) backoff(d time.Duration, steps, n int) time.Duration {
	n = min(n, 16)
	return j.atLeast(min(d<<n, maxSuspension), min(steps<<n, maxSuspensionSteps))
}

// lossBackoff returns how long a worker stays out of the job after losing its connection for the nth time.
func (j *Job) lossBackoff(n int) time.Duration {
	if n == 1 {
		return 0
	}
	return j.backoff(flapBackoff, 1, n-2)
}

// remembers reports whether a worker was kept out of the job so recently that this still counts toward its exponential
// backoff.
func (j *Job) remembers(s Suspension, now time.Time) bool {
	return now.Before(s.Until.Add(j.atLeast(suspensionReset, maxSuspensionSteps)))
}

// recentSuspensions returns how often the worker was recently kept out of the job.
func (j *Job) recentSuspensions(now time.Time, worker string) int {
	if s := j.Suspensions[worker]; j.remembers(s, now) {
		return s.Times
	}
	return 0
}

// suspensionTime returns how long the given workers would be kept out of the job if they were suspended now. It is the
// longest backoff among them.
func (j *Job) suspensionTime(now time.Time, workers []string) (d time.Duration) {
	for _, w := range workers {
		d = max(d, j.backoff(suspension, suspensionSteps, j.recentSuspensions(now, w)))
	}
	return d
}

// suspended reports whether worker w is currently kept out of j by a backoff.
func (p *planner) suspended(j *Job, w Worker) bool {
	until, ok := j.Suspended[w.ID]
	if s, known := j.Suspensions[w.ID]; !ok || known && s.Incarnation != w.Incarnation {
		return false // The worker has no suspension, or has restarted since, which ends a suspension.
	}
	return p.lasts(j, until)
}

// lasts reports whether a worker is still kept out of job j, given the time at which its suspension ends.
func (p *planner) lasts(j *Job, until time.Time) bool {
	// Ignore a suspension that ends further in the future than any backoff allows. It was set by a leader whose clock
	// was ahead.
	left := until.Sub(p.now)
	return left > 0 && left <= j.atLeast(maxSuspension, 2*maxSuspensionSteps)
}

// since returns the time from t to now. The clocks of successive leaders may differ, so t can be in the future. Such a
// t counts as long ago, which keeps a wrong clock from prolonging a delay.
func since(now, t time.Time) time.Duration {
	if now.Before(t) {
		return longAgo
	}
	return now.Sub(t)
}

// due reports whether j has waited long enough, after a broken ring or a failed start, to be started again.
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

// mayChangeRing reports whether the scheduler may change the workers of a healthy running job, for example to add a
// worker. The job must have made progress on its current workers, and must have run on them for at least the given
// duration.
//
// If the previous change was also planned, and not caused by a fault, the job must have trained for as long as that
// change took. A job that is waiting for its client cannot make progress, so it is exempt from these conditions.
func (p *planner) mayChangeRing(j *Job, age time.Duration) bool {
	if p.waitsForClient(j) {
		return p.started[j.ID] == nil
	}
	if j.Orderly {
		age = max(age, j.Timing.Startup+min(j.Timing.Startup, maxRest))
	}
	return j.Attempts == 0 && p.started[j.ID] == nil && since(p.now, j.GenerationAt) >= age
}
