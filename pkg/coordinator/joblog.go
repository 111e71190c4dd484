package coordinator

import (
	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/cluster"
)

// jobLogger returns a function that logs every job that was queued or has ended since the function's previous call.
// Each job has a more detailed log of its own, but operators look at the coordinator's log first.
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
			// Do not log a job that had already ended when it first appeared, because it came from a restored backup.
			if j.Phase == cluster.Queued || old && j.Phase.Ended() {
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
