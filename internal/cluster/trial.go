package cluster

import (
	"fmt"
	"maps"
	"time"
)

// Trial records an experiment in which a job runs without a worker whose network seems to slow it down. Plan no longer
// starts such experiments. They occur in the logs of releases up to 0.6, which must still replay to the same state.
//
//	Start with Try ----> trial ----> Verdict: the worker stays out, or returns
//	                       |
//	                       +-------> Start of another generation: no result
type Trial struct {
	// Worker is the id of the worker that is left out. It is empty if no experiment is in progress.
	Worker      string `json:"worker,omitempty"`
	Incarnation string `json:"incarnation,omitempty"`
	// Steps is the highest number of steps per second that the job reached with the worker.
	Steps float64 `json:"steps,omitempty"`
	// InVain counts the consecutive experiments that did not make the job faster.
	InVain int `json:"in_vain,omitempty"`
	// Next is the earliest time at which another experiment may begin.
	Next time.Time `json:"next,omitzero"`
}

// try ends the job's current experiment, if any, of running without a possibly slow worker. If the Start operation has
// its Try field set, a new experiment begins.
func (j *Job) try(o *Start) {
	j.Trial.Worker, j.Trial.Incarnation, j.Trial.Steps = "", "", 0
	if o.Try == nil {
		return
	}
	j.Trial.Worker, j.Trial.Incarnation, j.Trial.Steps = o.Try.Worker, o.Try.Incarnation, o.Try.Steps
	j.Suspended = maps.Clone(j.Suspended)
	if j.Suspended == nil {
		j.Suspended = map[string]time.Time{}
	}
	j.Suspended[o.Try.Worker] = o.SuspendUntil
}

// Verdict records the result of a [Trial], an experiment in which a job ran without a possibly slow worker. It occurs
// only in the logs of releases up to 0.6.
type Verdict struct {
	Job        string `json:"job"`
	Generation uint64 `json:"generation"`
	Worker     string `json:"worker"`
	// Faster is the job's speed without the worker, divided by its speed with the worker.
	Faster float64 `json:"faster"`
	// Until is the time until which the worker stays out; zero if it may return at once.
	Until time.Time `json:"until,omitzero"`
}

func (*Verdict) kind() string { return "verdict" }

func (o *Verdict) apply(s *State, c Command) (string, error) {
	return s.change(o.Job, func(j *Job) error {
		if err := j.current(o.Generation); err != nil {
			return err
		}
		if o.Worker == "" || o.Worker != j.Trial.Worker {
			return fmt.Errorf("%w: the leader is no longer measuring whether the job is faster without worker %q", ErrStale, o.Worker)
		}
		suspended := maps.Clone(j.Suspended)
		delete(suspended, o.Worker)
		if o.Until.IsZero() {
			j.Suspended = suspended
			j.Trial = Trial{InVain: j.Trial.InVain + 1, Next: c.At.Add(j.trialBackoff(j.Trial.InVain))}
			j.log(c.At, c.Node, "%s may return: the job is not faster without it", o.Worker)
			return nil
		}
		if suspended == nil {
			suspended = map[string]time.Time{}
		}
		suspended[o.Worker] = o.Until
		past := maps.Clone(j.Suspensions)
		if past == nil {
			past = map[string]Suspension{}
		}
		past[o.Worker] = Suspension{Incarnation: j.Trial.Incarnation, Times: past[o.Worker].Times + 1, Until: o.Until}
		j.Suspended, j.Suspensions, j.Trial = suspended, past, Trial{}
		j.enter(j.Phase, fmt.Sprintf("%s stays out for %s: its network slows the job %s times", o.Worker, o.Until.Sub(c.At).Round(time.Second), times(o.Faster)))
		j.log(c.At, c.Node, "%s", j.Reason)
		return nil
	})
}

// trialBackoff returns how long a job waits before it tries again to run without a possibly slow worker, after such an
// experiment has failed to make it faster. n is the number of earlier failures in a row.
func (j *Job) trialBackoff(n int) time.Duration {
	return j.atLeast(min(10*time.Minute<<min(n, 16), 4*time.Hour), 24<<min(n, 3))
}

// times formats a speedup factor, such as "1.5" or "12". Factors below 10 get one decimal place.
func times(f float64) string {
	if f >= 10 {
		return fmt.Sprintf("%.0f", f)
	}
	return fmt.Sprintf("%.1f", f)
}
