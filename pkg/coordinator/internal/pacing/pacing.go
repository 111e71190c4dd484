// Package pacing decides how often a leader does its periodic work.
//
// A leader exchanges heartbeats with every worker, visits every worker in each iteration of its scheduling loop, and
// streams the progress of every job. At fixed intervals, that work would grow with the cluster until it left no CPU
// time for Raft, and the leader would lose its leadership. The intervals therefore grow with the number of workers and
// of running jobs. A small cluster gets the shortest intervals.
package pacing

import "time"

const (
	// restPerWorker is the pause that each worker adds between two iterations of the scheduling loop. It is many times
	// longer than the CPU time that a worker adds to an iteration.
	restPerWorker      = 200 * time.Microsecond
	maxRest            = time.Second
	heartbeatPerWorker = time.Millisecond     // limits the total to 1,000 heartbeats per second in each direction
	spreadPerWorker    = 5 * time.Millisecond // spreads reconnecting workers out to 200 per second
	watchPerJob        = 15 * time.Millisecond
)

// Unspread is the largest number of workers that may all reconnect to a new leader at the same moment. In a larger
// cluster, the reconnects are spread over time.
const Unspread = 100

// MinWatch and MaxWatch bound the interval between two updates on a stream that watches a job (Intervals.Watch).
const MinWatch, MaxWatch = 100 * time.Millisecond, 5 * time.Second

// Intervals holds the intervals of a leader's periodic work.
type Intervals struct {
	// Rest is the pause between two iterations of the scheduling loop. Each iteration visits every worker, and every
	// connecting worker triggers an iteration. Without a pause, the cost of a failover would be quadratic in the number
	// of workers.
	Rest      time.Duration
	Heartbeat time.Duration
	// Spread is the period over which the workers spread their reconnects after a failover.
	Spread time.Duration
	// Watch is the minimum interval between two updates on a stream that watches a job. It grows with the number of
	// running jobs, because every coordinator watches every job in order to record its metrics.
	Watch time.Duration
}

// For returns the intervals for a cluster with the given numbers of workers and running jobs. minHeartbeat and
// workerTTL come from the coordinator's configuration.
func For(workers, runningJobs int, minHeartbeat, workerTTL time.Duration) Intervals {
	return Intervals{
		Rest:      min(time.Duration(workers)*restPerWorker, maxRest),
		Heartbeat: max(min(time.Duration(workers)*heartbeatPerWorker, workerTTL/3), minHeartbeat),
		Spread:    time.Duration(max(workers-Unspread, 0)) * spreadPerWorker,
		Watch:     max(min(time.Duration(runningJobs)*watchPerJob, MaxWatch), MinWatch),
	}
}
