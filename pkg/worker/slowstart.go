package worker

import (
	"fmt"
	"time"

	"github.com/lockstep-ml/lockstep/internal/perf/cost"
	"github.com/lockstep-ml/lockstep/internal/perf/timeline"
	"github.com/lockstep-ml/lockstep/internal/transport/congestion"
	"github.com/lockstep-ml/lockstep/internal/transport/session"
)

// minSlowStart is the fraction of a step's time that TCP slow start must cost before the worker warns about it.
const minSlowStart = 0.03

// slowStart warns if a job loses time because this worker's TCP connections fall back to slow start after every idle
// period. A nil slowStart never warns.
type slowStart struct {
	tuner   *congestion.Tuner
	warning *session.Warning

	// trip is the round-trip time of a ring connection whose TCP settings the worker was not allowed to change, so that
	// it may still suffer from slow start. It is 0 if there is no such connection.
	trip time.Duration
	// last holds the worker's cumulative step counts and times as they were after the previous step.
	last timeline.Totals
}

// connecting restricts the slow-start warning to the connections of a new ring, because earlier connections may lead to
// other machines. Call it before the worker connects to the ring, and call the returned function afterwards.
func (s *slowStart) connecting(job string) (connected func()) {
	if s == nil {
		return func() {}
	}
	s.tuner.Refused()
	return func() {
		s.trip, s.last = s.tuner.Refused(), timeline.Totals{}
		if s.trip == 0 {
			s.warning.Withdraw(job)
		}
	}
}

// stepped estimates how much time the last step (or round of local steps) lost to TCP slow start, and raises a warning
// if the loss is significant. It ignores the first step on a new ring.
func (s *slowStart) stepped(job string, times *timeline.Recorder) {
	if s == nil || s.trip == 0 {
		return
	}
	from, to := s.last, times.Totals()
	s.last = to
	all, waiting := spent(from, to)
	pause := all - (to.Time[timeline.Ring] - from.Time[timeline.Ring])
	lost := min(cost.SlowStart(s.trip, pause.Seconds(), float64(to.Sent-from.Sent)), waiting.Seconds())
	if from.At > 0 && lost > minSlowStart*all.Seconds() {
		s.warning.Raise(job, fmt.Sprintf("TCP slow start delays every all-reduce on this worker by several round trips of %s; to avoid that, %s",
			s.trip.Round(time.Millisecond), congestion.Remedy))
		s.trip = 0
	}
}
