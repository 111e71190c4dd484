// Package live tracks the progress of running jobs in the leader's memory.
//
// One worker of each job reports its progress about twice per second, which is too often for the Raft log. The leader
// therefore keeps the latest report of each job in a [Tracker], and serves users from there. The scheduling loop asks
// [Tracker.Due] what to commit. The job's position (its cursor) is committed every two seconds, and the results of an
// epoch immediately. Per-step metrics, called points, are never committed.
//
// A new leader starts with the committed progress, and with the points that its coordinator has recorded on disk.
//
// The reports also show that a job is alive. If none arrives for too long, Due returns the command that marks the job's
// ring of workers as broken, so that the scheduler starts a new one.
package live

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/convert"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// flushEvery is the time between two commits of a job's progress, unless an epoch ends earlier.
const flushEvery = 2 * time.Second

// maxPast is the number of ended jobs whose per-step metrics are kept in memory.
const maxPast = 20

// maxUncommittedWait is how long a job may wait for its client before that waiting time is committed. After a failover,
// any uncommitted waiting time is wrongly counted as training time.
const maxUncommittedWait = 30 * time.Second

// State is the part of the replicated state that a Tracker reads. [replica.FSM] implements it.
type State interface {
	Job(id string) (*cluster.Job, error)
	Recent() []*cluster.Job
	Read(func(*cluster.State))
	Notify()
}

// Workers is the part of sessions.Table that a Tracker uses. The Tracker calls these methods while holding its own
// lock.
type Workers interface {
	Settled() bool
	MembersHold(j *cluster.Job, at cluster.Cursor)
}

// Clients reports whether a job is blocked on its client program, for example in a callback. [calls.Clients] implements
// it.
type Clients interface {
	Wait(j *cluster.Job, now time.Time) (wait cluster.ClientWait, waits bool)
}

// Config holds the dependencies of a Tracker. All fields must be set.
type Config struct {
	State   State
	Workers Workers
	Clients Clients
	// Recorded returns a job's per-step metrics from this coordinator's disk. They include steps that were reported to
	// earlier leaders.
	Recorded func(job string, after int64) []*pb.StepPoint
	// StallTimeout is how long a running job may go without a progress report before it is restarted. The timeout
	// doubles with each further attempt that makes no progress.
	StallTimeout time.Duration
}

// Tracker holds the live progress of all jobs. Each leadership has its own Tracker.
type Tracker struct {
	Config

	mu   sync.Mutex              // guards the jobs map and its values
	jobs map[string]*jobProgress // the progress of each job, by job id
}

// NewTracker returns a Tracker that has received no report yet.
func NewTracker(conf Config) *Tracker {
	return &Tracker{Config: conf, jobs: map[string]*jobProgress{}}
}

// jobProgress holds the unreplicated progress of a job on its current set of workers (its generation). That includes
// progress that is not committed yet, and measurements that are never committed. Tracker.mu guards all fields.
type jobProgress struct {
	generation uint64
	cursor     cluster.Cursor
	history    []cluster.EpochResult
	rate       float64 // records per second
	fraction   float64 // the completed fraction of the current step
	steps      stepPoints
	reported   time.Time // when a worker last reported, or when the generation was first seen
	flushed    time.Time // when the progress was last submitted to Raft
	dirty      bool      // true if the progress has changed since it was last submitted to Raft
	reports    int       // increases with every update, so that watchers can detect changes

	waited time.Duration // how long the job has waited for its client since its progress was last submitted to Raft
}

// liveLocked returns the live progress of j, and creates it if necessary. When j has moved to a new set of workers
// (generation), the progress restarts from the committed state.
func (t *Tracker) liveLocked(j *cluster.Job) *jobProgress {
	p := t.jobs[j.ID]
	if p == nil {
		p = &jobProgress{}
		p.steps.rollBack(j.Provenance.Rollbacks)
		for _, step := range t.Recorded(j.ID, 0) { // Start with the steps that were recorded under earlier leaders.
			p.steps.Add(step)
		}
		t.jobs[j.ID] = p
	}
	if p.generation != j.Generation {
		p.steps.rollBack(j.Provenance.Rollbacks)
		*p = jobProgress{generation: j.Generation, cursor: j.Reached, history: j.History, steps: p.steps, reported: time.Now(), reports: p.reports + 1}
	}
	return p
}

// Version is a comparable value that changes whenever a job or its live progress changes. Watchers use it to skip
// updates.
type Version struct {
	Job     *cluster.Job // nil if the job does not exist
	reports int
}

// Version returns the current [Version] of the job with the given id.
func (t *Tracker) Version(id string) Version {
	j, _ := t.State.Job(id)
	t.mu.Lock()
	defer t.mu.Unlock()
	s := Version{Job: j}
	if p := t.jobs[id]; p != nil {
		s.reports = p.reports
	}
	return s
}

// ForgetEnded frees the live progress of ended jobs, except for the newest maxPast of them.
func (t *Tracker) ForgetEnded() {
	jobs := t.State.Recent()
	t.mu.Lock()
	defer t.mu.Unlock()
	kept := make(map[string]*jobProgress, len(t.jobs))
	ended := 0
	for _, j := range slices.Backward(jobs) {
		p := t.jobs[j.ID]
		if p == nil {
			continue
		}
		if j.Phase.Ended() {
			ended++
		}
		if !j.Phase.Ended() || ended <= maxPast {
			kept[j.ID] = p
		}
	}
	t.jobs = kept
}

// takeLocked returns the command that commits the job's progress, and marks that progress as flushed.
func (p *jobProgress) takeLocked(j *cluster.Job, now time.Time) cluster.Op {
	op := &cluster.Progress{Job: j.ID, Generation: p.generation, Cursor: p.cursor, History: cluster.Since(p.history, cluster.Epochs(j.History)), Waited: p.waited}
	p.dirty, p.flushed = false, now
	p.waited = 0
	return op
}

// Report records a worker's progress report for j.
func (t *Tracker) Report(worker string, j *cluster.Job, m *pb.Progress) {
	if !j.Phase.Holds() {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.liveLocked(j)
	// Any report resets the stall timeout. That includes a report from a worker that is leaving the job and finishing
	// its last step, because the current workers wait for that step.
	p.reported = time.Now()
	current := m.Generation == j.Generation && j.Member(worker) != nil
	// Per-step metrics from the job's previous set of workers may arrive after the next set has started, and are still
	// valid. They cannot be from before a rollback, because a rollback changes the key by which reports identify the
	// job.
	if current || m.Generation < j.Generation {
		for _, point := range m.Points {
			p.steps.add(point, j.Callbacks.WithLosses)
		}
	}
	if !current || m.Cursor == nil {
		return // The report is either from an outdated generation or only a sign of life, so it has no progress to record.
	}
	cursor, history := convert.FromCursor(m.Cursor), cluster.Continue(p.history, convert.FromHistory(m.History))
	if cluster.Epochs(history) > j.Epochs {
		history = p.history
	}
	p.reports++
	p.dirty = p.dirty || cursor != p.cursor || cluster.Epochs(history) > cluster.Epochs(p.history)
	p.cursor, p.rate, p.fraction, p.history = cursor, m.RecordsPerSecond, m.StepFraction, history
	if _, waits := t.Clients.Wait(j, p.reported); waits {
		p.rate = 0 // The job is blocked on its client, but workers keep reporting the throughput of their last step.
	}
	// The job's workers are at most one step apart, so each of them has at least the training state of the step before
	// the reported one. Record that while holding the lock, so that the scheduler learns it before the reported
	// position can be committed.
	t.Workers.MembersHold(j, cursor.Back(j.StepsPerEpoch))
	t.State.Notify()
}

// CountWait adds to the time that a running job has spent waiting for its client. If the job is still waiting,
// CountWait also notifies its watchers.
func (t *Tracker) CountWait(j *cluster.Job, waited time.Duration) {
	var logged bool
	t.State.Read(func(s *cluster.State) { logged = s.Writes(5) })

	t.mu.Lock()
	defer t.mu.Unlock()
	if p := t.jobs[j.ID]; p != nil && p.generation > j.Generation {
		return
	}

	p := t.liveLocked(j)
	if logged {
		p.waited += waited
		p.dirty = p.dirty || p.waited >= maxUncommittedWait
	}
	if _, waits := t.Clients.Wait(j, time.Now()); waits {
		p.rate = 0
		p.reports++
		t.State.Notify()
	}
}

// TakeUncommitted returns the command that commits a job's latest progress, and marks that progress as flushed. It
// returns nil if there is nothing new to commit.
func (t *Tracker) TakeUncommitted(id string) cluster.Op {
	j, err := t.State.Job(id)
	if err != nil {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.jobs[id]
	if p == nil || !p.dirty || p.generation != j.Generation {
		return nil
	}
	return p.takeLocked(j, time.Now())
}

// Due returns the command that should be committed for j now, or nil. The command either records j's latest progress,
// or marks j's ring of workers as broken because no progress was reported in time.
func (t *Tracker) Due(j *cluster.Job, now time.Time) cluster.Op {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.jobs[j.ID]
	if j.Phase != cluster.Running {
		return nil
	}
	if p == nil || p.generation != j.Generation {
		p = t.liveLocked(j)
	}
	late := cluster.Epochs(p.history) > cluster.Epochs(j.History) || now.Sub(p.flushed) >= flushEvery
	if p.dirty && late {
		return p.takeLocked(j, now)
	}
	limit := t.StallTimeout << min(max(j.Attempts-1, 0), 10)
	if now.Sub(p.reported) >= limit && len(j.Blames) == 0 && t.Workers.Settled() {
		p.reported = now
		return &cluster.Broken{Job: j.ID, Generation: j.Generation, Blame: cluster.Blame{
			Error: fmt.Sprintf("the job has reported no progress for %s", limit),
		}}
	}
	return nil
}

// Sample is the latest measurement of a running job.
type Sample struct {
	Cursor   cluster.Cursor
	Rate     float64 // records per second
	LastStep *pb.StepPoint
}

// EachRunning calls the given function for every running job that has reported progress.
func (t *Tracker) EachRunning(do func(*cluster.Job, Sample)) {
	jobs := t.State.Recent()
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, j := range jobs {
		if p := t.jobs[j.ID]; p != nil && j.Phase == cluster.Running && p.generation == j.Generation && p.steps.Last() != nil {
			do(j, Sample{Cursor: p.cursor, Rate: p.rate, LastStep: p.steps.Last()})
		}
	}
}

// PointsAfter returns a job's per-step metrics for all steps after the given step.
func (t *Tracker) PointsAfter(j *cluster.Job, step int64) []*pb.StepPoint {
	t.mu.Lock()
	defer t.mu.Unlock()
	if p := t.jobs[j.ID]; p != nil {
		p.steps.rollBack(j.Provenance.Rollbacks)
		return p.steps.after(step)
	}
	return t.Recorded(j.ID, step)
}

// ToJob converts j to the message that users receive, including progress that is not committed yet.
func (t *Tracker) ToJob(j *cluster.Job) *pb.Job {
	t.mu.Lock()
	defer t.mu.Unlock()
	var progress *convert.Progress
	if p := t.jobs[j.ID]; p != nil {
		progress = &convert.Progress{Generation: p.generation, Cursor: p.cursor, History: p.history, Rate: p.rate, Fraction: p.fraction}
	}
	return convert.ToJob(j, progress)
}
