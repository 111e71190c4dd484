package coordinator

import (
	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/pkg/cluster"
)

// jobLogger returns a function that logs the jobs that were queued or have ended since it was last
// called. The log of each job says more, but an operator first looks at the coordinator's.
func (l *leader) jobLogger() func() {
	known := phases(l.c.fsm.Recent())
	return func() {
		jobs := l.c.fsm.Recent()
		changed := len(jobs) != len(known)
		for _, j := range jobs {
			before, old := known[j.Number]
			if j.Phase == before {
				continue
			}
			changed = true
			if j.Phase == cluster.Queued || old && j.Phase.Ended() { // jobs of a restored backup ended elsewhere
				l.log.Info("job "+string(j.Phase), zap.String("job", j.ID), zap.String("owner", j.Owner), zap.String("reason", j.Reason), zap.String("error", j.Error))
			}
		}
		if changed {
			known = phases(jobs)
		}
	}
}

func phases(jobs []*cluster.Job) map[uint64]cluster.Phase {
	out := map[uint64]cluster.Phase{}
	for _, j := range jobs {
		out[j.Number] = j.Phase
	}
	return out
}
