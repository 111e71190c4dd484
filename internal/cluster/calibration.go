package cluster

import (
	"cmp"
	"fmt"
	"time"

	"github.com/lockstep-ml/lockstep/internal/perf/placement"
)

// This file records a job's measured compute speed and network bandwidth in the replicated state, so that the
// measurements survive a change of the job's workers or of the leader.

const (
	// linkTTL is how long a job keeps using the network bandwidth that it has measured itself. clusterLinkTTL is how
	// long other jobs may use the same measurement as an estimate.
	linkTTL, clusterLinkTTL = time.Hour, 24 * time.Hour
	// minLinkBytes is the minimum size of a job's all-reduce for its measured bandwidth to be used by other jobs. The
	// time of a smaller all-reduce depends more on latency than on bandwidth.
	minLinkBytes = 1 << 20
	// restPerAttempt limits the time that a job wastes on trying more workers. After an attempt with more workers has
	// proved slower, the job does not grow for at least restPerAttempt times the duration of the attempt.
	restPerAttempt = 4
)

// Calibration holds measurements from a job's workers, which correct the scheduler's estimates of the job's speed.
type Calibration struct {
	// Compute is the ratio of the measured compute time to the estimated compute time, or 0 if it is unknown.
	Compute float64 `json:"compute,omitempty"`
	// BitsPerSecond is the network bandwidth, derived from how long the workers waited for the all-reduce. It is 0 if
	// it is unknown. LinkAt is the time of the measurement.
	BitsPerSecond float64   `json:"bits_per_second,omitempty"`
	LinkAt        time.Time `json:"link_at,omitzero"`
	// Ceiling is a temporary limit on the number of workers, which is set when the job turns out to be slower on more
	// workers. CeilingAt is when the limit was set, and CeilingFor is how long it lasts.
	Ceiling    int           `json:"ceiling,omitempty"`
	CeilingAt  time.Time     `json:"ceiling_at,omitzero"`
	CeilingFor time.Duration `json:"ceiling_for,omitempty"`
	// AloneAt and AloneFor have no effect. They exist so that the logs of earlier releases can be decoded.
	AloneAt  time.Time     `json:"alone_at,omitzero"`
	AloneFor time.Duration `json:"alone_for,omitempty"`
	// At is the time at which the calibration was last updated.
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

// calibrate returns a decision that records new speed measurements of a job, or nil if they are not worth a log entry.
// The argument slowdown is the ratio of measured to estimated compute time. The argument rate is the network bandwidth,
// or 0 if it is unknown.
//
// If the job's workers are about to change, the measurements are always recorded. Otherwise they are recorded at most
// once a minute, and only if they differ noticeably from the recorded ones or the recorded bandwidth is getting old.
func (j *Job) calibrate(now time.Time, slowdown, rate float64, change *placement.Change) []Decision {
	old, c := j.Calibration, j.Calibration
	c.Compute, c.At = slowdown, now.UTC().Round(0)
	if change != nil && change.Fewer {
		// Estimate how long another attempt with more workers would take.
		attempt := min(since(now, j.GenerationAt), j.atLeast(suspension, 2*maxSuspensionSteps))
		c.Ceiling, c.CeilingAt, c.CeilingFor = len(j.Members)-len(change.Leave), c.At, max(j.suspensionTime(now, change.Leave), restPerAttempt*attempt)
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

// ceiling returns the maximum number of workers to which j may grow now. It is lower than the job's own maximum for a
// while after more workers have proved slower.
func (j *Job) ceiling(now time.Time) int {
	if c := j.Calibration; j.Phase == Running && since(now, c.CeilingAt) < c.CeilingFor {
		return c.Ceiling
	}
	return j.maxMembers()
}

const measuredLink = "measured"

// link returns the network bandwidth that the scheduler assumes for the job, and a label for where that number comes
// from, such as "planned". The argument others is the highest bandwidth that other jobs have measured (see
// highestLink).
//
// Measuring the bandwidth again takes about as long as copying the training state ten times. The job's own measurement
// therefore stays valid long enough to make that cost small.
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

// highestLink returns the highest network bandwidth that any of the jobs has measured recently, or 0. The highest is
// the best estimate, because every measurement error makes the bandwidth look lower than it is.
func highestLink(jobs []*Job, now time.Time) (rate float64) {
	for _, j := range jobs {
		if c := j.Calibration; c.BitsPerSecond > rate && j.Cost.Bytes >= minLinkBytes && since(now, c.LinkAt) < clusterLinkTTL {
			rate = c.BitsPerSecond
		}
	}
	return rate
}
