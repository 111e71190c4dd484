package cluster

import (
	"cmp"
	"fmt"
	"time"

	"github.com/lockstep-ml/lockstep/internal/perf/placement"
)

// What a job remembers of its measurements, so that they outlive its ring and the leader.

const (
	// A measured link rate counts for linkTTL, and for other jobs for clusterLinkTTL.
	linkTTL, clusterLinkTTL = time.Hour, 24 * time.Hour
	// minLinkBytes is the size of the smallest all-reduce that tells other jobs more about rate than about latency.
	minLinkBytes = 1 << 20
	// restPerAttempt is how many times longer a job stays small than it took to find a larger ring slower.
	restPerAttempt = 4
)

// Calibration corrects the estimates of a job's cost by what its members have measured.
type Calibration struct {
	// Compute is the measured computing time divided by the estimated one; 0 if unknown.
	Compute float64 `json:"compute,omitempty"`
	// BitsPerSecond is the link rate that explains how long they waited at LinkAt; 0 if unknown.
	BitsPerSecond float64   `json:"bits_per_second,omitempty"`
	LinkAt        time.Time `json:"link_at,omitzero"`
	// Ceiling is the number of workers to which the job shrank at CeilingAt, because more were slower. It holds for CeilingFor.
	Ceiling    int           `json:"ceiling,omitempty"`
	CeilingAt  time.Time     `json:"ceiling_at,omitzero"`
	CeilingFor time.Duration `json:"ceiling_for,omitempty"`
	// AloneAt and AloneFor occur in the logs of earlier releases, and have no effect.
	AloneAt  time.Time     `json:"alone_at,omitzero"`
	AloneFor time.Duration `json:"alone_for,omitempty"`
	// At is the time of the last change.
	At time.Time `json:"at,omitzero"`
}

// Calibrate replaces the Calibration of a job.
type Calibrate struct {
	Job         string      `json:"job"`
	Calibration Calibration `json:"calibration"`
}

func (*Calibrate) kind() string { return "calibrate" }

func (o *Calibrate) apply(s *State, _ Command) (string, error) {
	return s.change(o.Job, func(j *Job) error {
		j.Calibration = o.Calibration
		return nil
	})
}

// calibrate returns the decision to record a slowdown and a link rate, which is 0 if unknown. Unless the ring
// changes, it records only news, and at most once a minute.
func (j *Job) calibrate(now time.Time, slowdown, rate float64, change *placement.Change) []Decision {
	old, c := j.Calibration, j.Calibration
	c.Compute, c.At = slowdown, now.UTC().Round(0)
	if change != nil && change.Fewer {
		attempt := min(since(now, j.GenerationAt), j.atLeast(suspension, 2*maxSuspensionSteps)) // what the next would take
		c.Ceiling, c.CeilingAt, c.CeilingFor = len(j.Members)-len(change.Leave), c.At, max(j.pause(now, change.Leave), restPerAttempt*attempt)
	}
	differs := func(a, b float64) bool { return max(a, b) > placement.Margin*min(a, b) }
	news, reason := differs(slowdown, cmp.Or(old.Compute, 1)), fmt.Sprintf("it computes %.3g times as long as estimated", slowdown)
	if rate > 0 {
		c.BitsPerSecond, c.LinkAt = rate, c.At
		news = news || differs(rate, old.BitsPerSecond) || since(now, old.LinkAt) >= linkTTL/2
		reason += ", and its links reach " + placement.Rate(rate)
	}
	if change == nil && (!news || old.At.After(j.GenerationAt) && since(now, old.At) < time.Minute) {
		return nil
	}
	return []Decision{{j.ID, reason, &Calibrate{j.ID, c}}}
}

// ceiling returns the number of workers to which j may grow now.
func (j *Job) ceiling(now time.Time) int {
	if c := j.Calibration; j.Phase == Running && since(now, c.CeilingAt) < c.CeilingFor {
		return c.Ceiling
	}
	return j.maxMembers()
}

const measuredLink = "measured"

// link returns the link rate on which j counts, and where that comes from. others is the result of highestLink. A measurement
// counts long enough that another costs the job little: that takes as long as about ten copies of the state.
func (j *Job) link(now time.Time, others float64) (bitsPerSecond float64, source string) {
	switch c := j.Calibration; {
	case c.BitsPerSecond > 0 && since(now, c.LinkAt).Seconds() < max(j.atLeast(linkTTL, 50).Seconds(), 500*8*j.Cost.StateBytes/c.BitsPerSecond):
		return c.BitsPerSecond, measuredLink
	case !j.StartedAt.IsZero() && since(now, j.StartedAt) >= j.atLeast(placement.AssumeFor, placement.AssumeSteps):
		return placement.FastRate, "assumed"
	case j.Cost.Plan.BitsPerSecond > 0:
		return j.Cost.Plan.BitsPerSecond, "planned"
	case others > 0:
		return others, "measured by other jobs"
	}
	return placement.AssumedRate, "assumed"
}

// highestLink returns the highest link rate that jobs have measured lately, or 0. All errors of such a
// measurement make it too low.
func highestLink(jobs []*Job, now time.Time) (rate float64) {
	for _, j := range jobs {
		if c := j.Calibration; c.BitsPerSecond > rate && j.Cost.Bytes >= minLinkBytes && since(now, c.LinkAt) < clusterLinkTTL {
			rate = c.BitsPerSecond
		}
	}
	return rate
}
