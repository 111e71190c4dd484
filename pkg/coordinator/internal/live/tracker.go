// Package live tracks the progress of running jobs in the leader's memory.
//
// Workers report their progress many times per second, which is too often for the Raft log. The leader therefore keeps the latest
// report of each job in a [Tracker], and serves users from there. Its scheduling loop asks [Tracker.Due] what to commit: the cursor
// every two seconds, and the results of an epoch at once. The losses of single steps are never committed.
//
// A new leader starts with the committed progress, and with the steps that its coordinator has recorded on disk.
//
// The reports also show that a job is alive. If none arrives for too long, Due returns the command that breaks up the job's ring.
package live

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/lockstep-ml/lockstep/pkg/cluster"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/convert"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// flushEvery is the time between two commits of a job's progress, unless an epoch ends earlier.
const flushEvery = 2 * time.Second

// maxPast is the number of ended jobs whose points are kept.
const maxPast = 20

// maxUncommittedWait is how much of a wait for a client the next leader may mistake for training time.
const maxUncommittedWait = 30 * time.Second

// State is the part of the replicated state that a Tracker reads; see replica.FSM.
type State interface {
	Job(id string) (*cluster.Job, error)
	Recent() []*cluster.Job
	Read(func(*cluster.State))
	Notify()
}

// Workers is the part of sessions.Table that a Tracker uses. The Tracker calls it with its own lock held.
type Workers interface {
	Settled() bool
	MembersHold(j *cluster.Job, at cluster.Cursor)
}

// Clients is the part of calls.Clients that knows whether a job waits for its client.
type Clients interface {
	Wait(j *cluster.Job, now time.Time) (wait cluster.ClientWait, waits bool)
}

// Config connects a Tracker to a leader. All its fields must be set.
type Config struct {
	State   State
	Workers Workers
	Clients Clients
	// Recorded returns the steps of a job that are on this coordinator's disk, which earlier leaders may have received.
	Recorded func(job string, after int64) []*pb.StepPoint
	// StallTimeout is how long the first attempt to train a job may go without a report.
	StallTimeout time.Duration
}

// Tracker holds the progress of all jobs during one leadership.
type Tracker struct {
	Config

	mu   sync.Mutex              // guards jobs and its values
	jobs map[string]*jobProgress // by id
}

// NewTracker returns a Tracker that has received no report yet.
func NewTracker(conf Config) *Tracker {
	return &Tracker{Config: conf, jobs: map[string]*jobProgress{}}
}

// jobProgress holds what only the leader knows about a job's current generation: progress that
// is not yet committed, and measurements that never are. The Tracker's lock guards it.
type jobProgress struct {
	generation uint64
	cursor     cluster.Cursor
	history    []cluster.EpochResult
	rate       float64 // records per second
	fraction   float64 // of the step at the cursor that is computed
	steps      stepPoints
	reported   time.Time // when the generation last reported, or was first seen
	flushed    time.Time // when its progress was last given to Raft
	dirty      bool      // there is newer progress
	reports    int       // counts reports of progress

	waited time.Duration // for the job's client, since flushed
}

// liveLocked returns the live part of j's current generation.
func (t *Tracker) liveLocked(j *cluster.Job) *jobProgress {
	p := t.jobs[j.ID]
	if p == nil {
		p = &jobProgress{}
		p.steps.rollBack(j.Provenance.Rollbacks)
		for _, step := range t.Recorded(j.ID, 0) { // received by an earlier leader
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

// Version identifies what users see of a job: it changes whenever that does.
type Version struct {
	Job     *cluster.Job // nil if there is none
	reports int
}

// Version returns the current version of the job with an id.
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

// ForgetEnded drops the live parts of ended jobs, except the last maxPast of them.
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

// takeLocked returns the command that commits the progress, and marks it as committed.
func (p *jobProgress) takeLocked(j *cluster.Job, now time.Time) cluster.Op {
	op := &cluster.Progress{Job: j.ID, Generation: p.generation, Cursor: p.cursor, History: cluster.Since(p.history, cluster.Epochs(j.History)), Waited: p.waited}
	p.dirty, p.flushed = false, now
	p.waited = 0
	return op
}

// Report records a worker's report about its job.
func (t *Tracker) Report(worker string, j *cluster.Job, m *pb.Progress) {
	if !j.Phase.Holds() {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.liveLocked(j)
	p.reported = time.Now() // also by a worker that finishes a step of the last generation: the members wait for it
	current := m.Generation == j.Generation && j.Member(worker) != nil
	// The last steps of a generation may arrive after the next has begun. They count, since a rollback changes the key.
	if current || m.Generation < j.Generation {
		for _, point := range m.Points {
			p.steps.add(point, j.Callbacks.WithLosses)
		}
	}
	if !current || m.Cursor == nil {
		return // the work of this rank advances, or its generation has ended: nothing else counts
	}
	cursor, history := convert.FromCursor(m.Cursor), cluster.Continue(p.history, convert.FromHistory(m.History))
	if cluster.Epochs(history) > j.Epochs {
		history = p.history
	}
	p.reports++
	p.dirty = p.dirty || cursor != p.cursor || cluster.Epochs(history) > cluster.Epochs(p.history)
	p.cursor, p.rate, p.fraction, p.history = cursor, m.RecordsPerSecond, m.StepFraction, history
	if _, waits := t.Clients.Wait(j, p.reported); waits {
		p.rate = 0 // workers repeat the rate of their last step
	}
	// Ranks differ by at most one step, so every member has at least the state of the step before this one. Record that
	// under the lock, so that the scheduler knows it before the cursor can be committed.
	t.Workers.MembersHold(j, cursor.Back(j.StepsPerEpoch))
	t.State.Notify()
}

// CountWait records that a running job has waited for its client, and tells its watchers if that lasts.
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

// TakeUncommitted returns the command that commits a job's newest progress, or nil if that is
// committed already.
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

// Due returns the command about a job's progress that must be committed now, or nil.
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
			Error: fmt.Sprintf("no progress reported for %s", limit),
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

// EachRunning calls do for every running job that has reported progress.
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

// PointsAfter returns the measurements of a job's steps after the given one.
func (t *Tracker) PointsAfter(j *cluster.Job, step int64) []*pb.StepPoint {
	t.mu.Lock()
	defer t.mu.Unlock()
	if p := t.jobs[j.ID]; p != nil {
		p.steps.rollBack(j.Provenance.Rollbacks)
		return p.steps.after(step)
	}
	return t.Recorded(j.ID, step)
}

// ToJob returns a job as users see it, with its latest progress.
func (t *Tracker) ToJob(j *cluster.Job) *pb.Job {
	t.mu.Lock()
	defer t.mu.Unlock()
	var progress *convert.Progress
	if p := t.jobs[j.ID]; p != nil {
		progress = &convert.Progress{Generation: p.generation, Cursor: p.cursor, History: p.history, Rate: p.rate, Fraction: p.fraction}
	}
	return convert.ToJob(j, progress)
}
