package coordinator

import (
	"context"
	"sync"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

const (
	// epochProbeEvery is the time between two questions to rank 0 of a supervised job.
	epochProbeEvery = time.Second
	// maxUncommittedWait is how much of a wait for a client the next leader may mistake for training time.
	maxUncommittedWait = 30 * time.Second
)

// probeEpochs finds out which running jobs wait for their clients, until the leadership ends. It polls as a client
// that has decided nothing. That also keeps workers from failing a job whose client is away.
func (l *leader) probeEpochs() {
	var probes sync.WaitGroup
	defer probes.Wait()

	var busy sync.Map // has the generations with an unanswered probe
	for ctxtime.Sleep(l.ctx, epochProbeEvery) == nil {
		for _, j := range l.c.fsm.jobs() {
			if !j.Supervised || j.Phase != cluster.Running {
				continue
			}
			g := generationOf{j.Key, j.Generation}
			if _, asked := busy.LoadOrStore(g, true); !asked {
				probes.Go(func() {
					defer busy.Delete(g)
					l.probeEpoch(j)
				})
			}
		}
	}
}

// probeEpoch asks rank 0 whether it waits. The polls of the client report failures to reach that worker.
func (l *leader) probeEpoch(j *cluster.Job) {
	conn, err := l.firstRank(j)
	if conn == nil || err != nil {
		return
	}

	ctx, cancel := context.WithTimeout(l.ctx, supervisionTimeout)
	defer cancel()
	answer, err := pb.NewSupervisionClient(conn).Poll(ctx, &pb.PollEpochRequest{JobId: j.Key})
	if err != nil {
		return
	}

	now := time.Now()
	if answer.Epoch == nil {
		l.clients.notOffered(j, now)
		return
	}
	l.clients.offered(j, answer.Epoch.Epoch, now)
	if _, waits := l.clients.of(j, now); waits {
		l.countWait(j)
	}
}

// countWait records that a running job has waited for its client since the last probe, and tells its watchers.
func (l *leader) countWait(j *cluster.Job) {
	var logged bool
	l.c.fsm.read(func(s *cluster.State) { logged = s.Writes(5) })

	l.mu.Lock()
	defer l.mu.Unlock()
	p := l.live[j.ID]
	if p == nil || p.generation != j.Generation {
		return
	}
	if logged {
		p.waited += epochProbeEvery
		p.dirty = p.dirty || p.waited >= maxUncommittedWait
	}
	p.rate = 0
	p.reports++
	l.c.fsm.changed.fire()
}
