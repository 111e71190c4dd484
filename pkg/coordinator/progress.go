package coordinator

import (
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/pkg/cluster"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/convert"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// maxPast is the number of ended jobs whose points are kept.
const maxPast = 20

// maxUncommittedWait is how much of a wait for a client the next leader may mistake for training time.
const maxUncommittedWait = 30 * time.Second

// live holds what only the leader knows about a job's current generation: progress that
// is not yet committed, and measurements that never are. The leader's lock guards it.
type live struct {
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
func (l *leader) liveLocked(j *cluster.Job) *live {
	p := l.live[j.ID]
	if p == nil {
		p = &live{}
		p.steps.rollBack(j.Provenance.Rollbacks)
		for _, step := range l.c.records.steps(j.ID, 0) { // received by an earlier leader
			p.steps.Add(step)
		}
		l.live[j.ID] = p
	}
	if p.generation != j.Generation {
		p.steps.rollBack(j.Provenance.Rollbacks)
		*p = live{generation: j.Generation, cursor: j.Reached, history: j.History, steps: p.steps, reported: time.Now(), reports: p.reports + 1}
	}
	return p
}

// jobVersion identifies what users see of a job: it changes whenever that does.
type jobVersion struct {
	job     *cluster.Job
	reports int
}

func (l *leader) jobVersion(id string) jobVersion {
	j, _ := l.c.fsm.Job(id)
	l.mu.Lock()
	defer l.mu.Unlock()
	s := jobVersion{job: j}
	if p := l.live[id]; p != nil {
		s.reports = p.reports
	}
	return s
}

// forget drops the live parts of ended jobs, except the last maxPast of them.
func (l *leader) forget() {
	jobs := l.c.fsm.Recent()
	l.mu.Lock()
	defer l.mu.Unlock()
	kept := make(map[string]*live, len(l.live))
	ended := 0
	for _, j := range slices.Backward(jobs) {
		p := l.live[j.ID]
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
	l.live = kept
}

// takeLocked returns the command that commits the progress, and marks it as committed.
func (p *live) takeLocked(j *cluster.Job, now time.Time) cluster.Op {
	op := &cluster.Progress{Job: j.ID, Generation: p.generation, Cursor: p.cursor, History: cluster.Since(p.history, cluster.Epochs(j.History)), Waited: p.waited}
	p.dirty, p.flushed = false, now
	p.waited = 0
	return op
}

// report records a worker's report about its job.
func (l *leader) report(worker string, j *cluster.Job, m *pb.Progress) {
	if !j.Phase.Holds() {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	p := l.liveLocked(j)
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
	if _, waits := l.clients.Wait(j, p.reported); waits {
		p.rate = 0 // workers repeat the rate of their last step
	}
	// Ranks differ by at most one step, so every member has at least the state of the
	// step before this one.
	for _, member := range j.Members {
		if s := l.sessions[member.Worker]; s != nil && s.hello.Incarnation == member.Incarnation && !j.Turn.Saving {
			s.holdsLocked(j.Key, cursor.Back(j.StepsPerEpoch))
		}
	}
	l.c.fsm.Notify()
}

// countWait records that a running job has waited for its client, and tells its watchers if that lasts.
func (l *leader) countWait(j *cluster.Job, waited time.Duration) {
	var logged bool
	l.c.fsm.Read(func(s *cluster.State) { logged = s.Writes(5) })

	l.mu.Lock()
	defer l.mu.Unlock()
	if p := l.live[j.ID]; p != nil && p.generation > j.Generation {
		return
	}

	p := l.liveLocked(j)
	if logged {
		p.waited += waited
		p.dirty = p.dirty || p.waited >= maxUncommittedWait
	}
	if _, waits := l.clients.Wait(j, time.Now()); waits {
		p.rate = 0
		p.reports++
		l.c.fsm.Notify()
	}
}

// pending returns the command that commits a job's newest progress, or nil if that is
// committed already.
func (l *leader) pending(id string) cluster.Op {
	j, err := l.c.fsm.Job(id)
	if err != nil {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	p := l.live[id]
	if p == nil || !p.dirty || p.generation != j.Generation {
		return nil
	}
	return p.takeLocked(j, time.Now())
}
