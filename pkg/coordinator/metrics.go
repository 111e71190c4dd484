package coordinator

import (
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/tracking/metrics"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/live"
)

// observe registers a Raft observer that counts leader changes for the metrics, and that logs when an unreachable
// coordinator responds again.
func (c *Coordinator) observe() {
	c.raft.RegisterObserver(raft.NewObserver(nil, false, func(o *raft.Observation) bool {
		switch event := o.Data.(type) {
		case raft.LeaderObservation:
			if event.LeaderID != "" {
				c.leaders.Add(1)
			}
		case raft.ResumedHeartbeatObservation:
			c.log.Info("a coordinator answers again", zap.String("coordinator", string(event.PeerID)))
		}
		return false // The filter does all the work, so the event need not be delivered to a channel.
	}))
}

// metrics lists the Prometheus metrics that this node exports. Every node exports the job counts. Only the leader
// exports the metrics about workers and live training progress, because that information is not replicated.
func (c *Coordinator) metrics() []metrics.Family {
	one := func(name, help string, value func() float64) metrics.Family {
		return metrics.Family{Name: name, Help: help, Read: metrics.One(value)}
	}
	ofJob := func(name, help string, value func(*cluster.Job, live.Sample) float64) metrics.Family {
		return metrics.Family{Name: name, Help: help, Labels: []string{"job_id"}, Read: func(add func(float64, ...string)) {
			if l := c.leading.Load(); l != nil && c.stalled() == nil {
				l.progress.EachRunning(func(j *cluster.Job, p live.Sample) { add(value(j, p), j.ID) })
			}
		}}
	}
	return []metrics.Family{
		{Name: "lockstep_raft_state", Help: "1 for the present state of this coordinator in its group, 0 for the others.", Labels: []string{"state"}, Read: c.raftStates},
		one("lockstep_raft_leader_changes_total", "Leaders that this coordinator has followed, or been.", func() float64 { return float64(c.leaders.Load()) }),
		one("lockstep_raft_term", "Present term of Raft.", func() float64 { return float64(c.raft.CurrentTerm()) }),
		one("lockstep_raft_applied_index", "Last log entry that this coordinator has applied.", func() float64 { return float64(c.raft.AppliedIndex()) }),
		one("lockstep_raft_log_failed", "1 if the last write to the log failed, as on a full disk, or the disk hangs.", func() float64 { return metrics.Flag(c.raft.WriteError() != nil && c.stalled() == nil) }),
		one("lockstep_scheduler_stalled", "1 while the scheduling loop of this coordinator stands still.", func() float64 { return metrics.Flag(c.stalled() != nil) }),
		metrics.DroppedLines(c.logCore),
		{Name: "lockstep_jobs", Help: "Jobs by state.", Labels: []string{"state"}, Read: c.jobStates},
		{Name: "lockstep_job_wait_seconds", Help: "Longest present wait of a job, by cause: uploading, preparing, or what a queued or waiting job lacks.", Labels: []string{"cause"}, Read: c.jobWaits},
		{Name: "lockstep_submissions_refused_total", Help: "Submissions that this coordinator has refused, by cause: invalid, or limit for quotas and room.", Labels: []string{"cause"},
			Read: func(add func(float64, ...string)) {
				add(float64(c.submissions.Invalid.Load()), "invalid")
				add(float64(c.submissions.OverLimit.Load()), "limit")
			}},
		{Name: "lockstep_workers", Help: "Workers by state: training, free, drained, faulty, or stopped or lost within the last hour. Only the leader knows.", Labels: []string{"state"}, Read: c.workerStates},
		ofJob("lockstep_job_steps", "Steps that a running job has done.", func(j *cluster.Job, p live.Sample) float64 { return float64(p.LastStep.GetGlobalStep()) }),
		ofJob("lockstep_job_progress_ratio", "Fraction of its epochs that a running job has done.", func(j *cluster.Job, p live.Sample) float64 {
			return (float64(p.Cursor.Epoch) + min(float64(p.Cursor.Step)/float64(max(j.StepsPerEpoch, 1)), 1)) / float64(max(j.Epochs, 1))
		}),
		ofJob("lockstep_job_records_per_second", "Throughput of a running job.", func(j *cluster.Job, p live.Sample) float64 { return p.Rate }),
		ofJob("lockstep_job_loss", "Training loss of a running job in its last step.", func(j *cluster.Job, p live.Sample) float64 { return p.LastStep.GetLoss() }),
		ofJob("lockstep_job_generation", "Number of the ring that trains a running job. It rises when workers join, leave or fail.", func(j *cluster.Job, p live.Sample) float64 { return float64(j.Generation) }),
		one("lockstep_relay_connections", "Connections between unreachable workers that this coordinator relays.", func() float64 { return float64(c.tunnels.relays.Load()) }),
		one("lockstep_relay_bytes_total", "Bytes that this coordinator has relayed.", func() float64 { return float64(c.tunnels.relayed.Load()) }),
		c.diskMetric("lockstep_sent_data_bytes", "Disk space taken by the blob store: uploads, checkpoints and models.", metrics.Seldom(c.files.Blobs.Used)),
		c.diskMetric("lockstep_blob_store_available_bytes", "Bytes that still fit into the blob store and onto its disk, after eviction.", c.files.Room),
		c.diskMetric("lockstep_blob_store_upload_bytes", "Room that uploads in progress keep in the blob store.", metrics.Seldom(func() int64 {
			_, all := c.files.Blobs.Admitted(nil)
			return all
		})),
		c.diskMetric("lockstep_blob_store_missing_files", "Files that this coordinator has yet to copy from the others.", func() float64 { return float64(c.files.Backlog().GetFiles()) }),
		c.diskMetric("lockstep_disk_free_bytes", "Free space on the disk of the data directory.", func() float64 { return float64(c.conf.disk().FreeBytes) }),
		c.diskMetric("lockstep_disk_size_bytes", "Size of the disk of the data directory.", func() float64 { return float64(c.conf.disk().TotalBytes) }),
		one("lockstep_jobs_without_model", "Succeeded jobs whose model the coordinators do not have.", func() float64 { return float64(len(c.jobsWithoutModel())) }),
	}
}

// diskMetric returns a metric that is left out while the disk hangs, because reading it would block the scrape.
func (c *Coordinator) diskMetric(name, help string, value func() float64) metrics.Family {
	return metrics.Family{Name: name, Help: help, Read: func(add func(float64, ...string)) {
		if c.raft.Disk().Err() == nil {
			add(value())
		}
	}}
}

func (c *Coordinator) raftStates(add func(float64, ...string)) {
	now := c.raft.State()
	if c.fenced() { // Report a fenced node as a follower, even if Raft is stuck in the leader state.
		now = raft.Follower
	}
	for state, name := range map[raft.RaftState]string{raft.Leader: "leader", raft.Follower: "follower", raft.Candidate: "candidate"} {
		add(metrics.Flag(state == now), name)
	}
}

func (c *Coordinator) jobStates(add func(float64, ...string)) {
	count := map[cluster.Phase]int{}
	for _, j := range c.fsm.Jobs() {
		count[j.Phase]++
	}
	for _, u := range c.fsm.Submissions() {
		count[u.Phase]++
	}
	for _, p := range []cluster.Phase{cluster.Uploading, cluster.Preparing, cluster.Queued, cluster.Running, cluster.Waiting, cluster.Succeeded, cluster.Failed, cluster.Cancelled} {
		add(float64(count[p]), string(p))
	}
}

func (c *Coordinator) jobWaits(add func(float64, ...string)) {
	longest, now := map[string]float64{string(cluster.Uploading): 0, string(cluster.Preparing): 0}, c.conf.Faults.Now()
	waits := func(cause string, since time.Time) { longest[cause] = max(longest[cause], now.Sub(since).Seconds()) }
	for _, u := range c.fsm.Submissions() {
		if !u.Phase.Ended() {
			waits(string(u.Phase), u.Since)
		}
	}
	for _, j := range c.fsm.Recent() {
		if (j.Phase == cluster.Queued || j.Phase == cluster.Waiting) && !j.HeldAt.IsZero() {
			waits(string(j.Why().Kind), j.HeldAt)
		}
	}

	for cause, seconds := range longest {
		add(seconds, cause)
	}
}

func (c *Coordinator) workerStates(add func(float64, ...string)) {
	l := c.leading.Load()
	if l == nil || c.stalled() != nil {
		return
	}
	var training, free, lost, stopped, faulty, drained int
	for _, w := range l.sessions.List() {
		switch {
		case w.Drained && !w.Draining:
			drained++
		case w.Stopped:
			stopped++
		case !w.Alive:
			lost++
		case w.Faulty:
			faulty++
		case w.JobId != "":
			training++
		default:
			free++
		}
	}
	add(float64(training), "training")
	add(float64(free), "free")
	add(float64(drained), "drained")
	add(float64(lost), "lost")
	add(float64(stopped), "stopped")
	add(float64(faulty), "faulty")
}
