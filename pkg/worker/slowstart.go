package worker

import (
	"fmt"
	"time"

	"github.com/lockstep-ml/lockstep/internal/perf/cost"
	"github.com/lockstep-ml/lockstep/internal/perf/timeline"
	"github.com/lockstep-ml/lockstep/internal/transport/congestion"
	"github.com/lockstep-ml/lockstep/internal/transport/session"
)

// minSlowStart is the fraction of a step from which slow start deserves a warning.
const minSlowStart = 0.03

// slowStart warns if a job loses time because the connections of this worker restart slowly after every pause.
// A nil slowStart never warns.
type slowStart struct {
	tuner   *congestion.Tuner
	warning *session.Warning

	trip time.Duration   // of a connection of the ring that could not be tuned, or 0
	last timeline.Totals // after the previous step
}

// connecting is called before a ring connects, and its result afterwards. Earlier connections may lead elsewhere.
func (s *slowStart) connecting(job string) (connected func()) {
	if s == nil {
		return func() {}
	}
	s.tuner.Refused()
	return func() {
		if s.trip, s.last = s.tuner.Refused(), (timeline.Totals{}); s.trip == 0 {
			s.warning.Withdraw(job)
		}
	}
}

// stepped judges a step, or a round of local steps, unless it is the first of the generation.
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
		s.warning.Raise(job, fmt.Sprintf("its TCP begins every all-reduce with slow start, which takes several round trips of %s; %s",
			s.trip.Round(time.Millisecond), congestion.Remedy))
		s.trip = 0
	}
}
