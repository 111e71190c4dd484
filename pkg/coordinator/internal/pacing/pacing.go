// Package pacing decides how often a leader does its periodic work.
//
// A leader exchanges heartbeats with every worker, looks at every worker in each iteration of its scheduling loop, and streams the
// progress of every job. At fixed intervals, that work would grow with the cluster until it left no CPU time for Raft, and the
// leader would lose its lease. The intervals therefore grow with the number of workers and of running jobs. A small cluster gets
// the shortest ones.
package pacing

import "time"

const (
	restPerWorker      = 200 * time.Microsecond // many times what a worker adds to a turn of the loop
	maxRest            = time.Second
	heartbeatPerWorker = time.Millisecond     // 1,000 heartbeats per second in each direction
	spreadPerWorker    = 5 * time.Millisecond // 200 admissions per second
	watchPerJob        = 15 * time.Millisecond
)

// Unspread is the number of workers that may all arrive at a new leader at once.
const Unspread = 100

// MinWatch and MaxWatch are the bounds of Intervals.Watch.
const MinWatch, MaxWatch = 100 * time.Millisecond, 5 * time.Second

// Intervals holds the intervals of a leader's periodic work.
type Intervals struct {
	// Rest is the pause between two turns of the loop. A turn looks at every worker, and every worker that connects asks
	// for one, so without a pause the cost of a failover would grow with the square of their number.
	Rest      time.Duration
	Heartbeat time.Duration
	// Spread is the time over which the workers arrive at the next leader.
	Spread time.Duration
	// Watch is the time between two messages of a stream about a job. Every coordinator watches and records every job.
	Watch time.Duration
}

// For returns the intervals for a cluster of some size. minHeartbeat and workerTTL are the configured values.
func For(workers, runningJobs int, minHeartbeat, workerTTL time.Duration) Intervals {
	return Intervals{
		Rest:      min(time.Duration(workers)*restPerWorker, maxRest),
		Heartbeat: max(min(time.Duration(workers)*heartbeatPerWorker, workerTTL/3), minHeartbeat),
		Spread:    time.Duration(max(workers-Unspread, 0)) * spreadPerWorker,
		Watch:     max(min(time.Duration(runningJobs)*watchPerJob, MaxWatch), MinWatch),
	}
}
