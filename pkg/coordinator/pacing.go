package coordinator

import (
	"time"

	"github.com/lockstep-ml/lockstep/pkg/cluster"
)

const (
	restPerWorker      = 200 * time.Microsecond // many times what a worker adds to a turn of the loop
	maxRest            = time.Second
	heartbeatPerWorker = time.Millisecond     // 1,000 heartbeats per second in each direction
	spreadPerWorker    = 5 * time.Millisecond // 200 admissions per second
	unspread           = 100                  // workers that may all arrive at once
	watchPerJob        = 15 * time.Millisecond
	maxWatchEvery      = 5 * time.Second
)

// pacing holds the intervals of a leader's periodic work. They grow with the cluster, so that this work leaves CPU time for
// Raft and for admissions.
type pacing struct {
	// rest is the pause between two turns of the loop. A turn looks at every worker, and every worker that connects asks
	// for one, so without a pause the cost of a failover would grow with the square of their number.
	rest      time.Duration
	heartbeat time.Duration
	// spread is the time over which the workers arrive at the next leader.
	spread time.Duration
	// watch is the time between two messages of a stream about a job. Every coordinator watches and records every job.
	watch time.Duration
}

func pacingFor(workers, runningJobs int, conf Config) pacing {
	return pacing{
		rest:      min(time.Duration(workers)*restPerWorker, maxRest),
		heartbeat: max(min(time.Duration(workers)*heartbeatPerWorker, conf.WorkerTTL/3), conf.HeartbeatInterval),
		spread:    time.Duration(max(workers-unspread, 0)) * spreadPerWorker,
		watch:     max(min(time.Duration(runningJobs)*watchPerJob, maxWatchEvery), watchEvery),
	}
}

// pace adapts l.paced to the size of the cluster. A new leader knows that from the jobs, before their workers have arrived.
func (l *leader) pace() {
	var members, running int
	for _, j := range l.c.fsm.Recent() {
		if j.Phase == cluster.Running {
			members, running = members+len(j.Members), running+1
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	connected := 0
	for _, s := range l.sessions {
		if s.connected { // lost ones stay listed for an hour
			connected++
		}
	}
	l.paced.Store(new(pacingFor(max(members, connected), running, l.c.conf)))
}
