package coordinator

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/calls"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/hpsearch"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/replica"
)

const (
	planEvery     = 100 * time.Millisecond
	planRounds    = 4 // rounds of planning and committing per turn of the loop
	flushEvery    = 2 * time.Second
	lostWorkerTTL = time.Hour // how long a lost worker stays in the list of nodes
	// countEvery is the time between two entries in the log that count the time for Config.KeepFor.
	countEvery = time.Minute
)

// leader holds what a node has only while it leads: the workers' sessions, and the
// live progress of jobs, which is not replicated.
type leader struct {
	c       *Coordinator
	log     *zap.Logger
	since   time.Time
	ctx     context.Context // ends with the leadership
	end     context.CancelFunc
	kick    chan struct{}  // wakes the loop; has room for one
	running sync.WaitGroup // its loops
	// readOnly means that the log cannot be written. There are no loops and no sessions then.
	readOnly bool
	// counted is when the loop last counted the time that passes.
	counted  time.Time
	searches *hpsearch.Driver
	memos    *memos
	places   lastPlaces
	texts    assignedTexts
	clients  calls.Clients
	probes   linkProbes
	paced    atomic.Pointer[pacing]

	requests requests

	mu       sync.Mutex // guards what follows
	settling settling
	arrivals arrivals
	refused  refusals
	sessions map[string]*session
	live     map[string]*live
	cleaned  string // the key of the last deleted job that cleanLocked has seen
}

// follow starts and stops the leader as Raft grants and revokes leadership, and as the disk fails and recovers (diskguard.go),
// until ctx ends.
func (c *Coordinator) follow(ctx context.Context) {
	defer c.watchdog.election.end()
	defer c.stopLeading()
	check := time.NewTicker(diskCheckEvery)
	defer check.Stop()
	for elected := false; ; {
		c.watchdog.election.awaitRaft()
		select {
		case <-ctx.Done():
			return
		case elected = <-c.raft.LeaderCh():
			if !c.readOnly() { // on a full disk, Raft may win elections and fail to write the first entry
				c.stopLeading()
			}
		case <-check.C:
		}
		switch {
		case c.fenced():
			c.stopLeading()
		case c.leading.Load() != nil && !c.readOnly():
		case elected && c.raft.State() == raft.Leader:
			if c.catchUp(ctx) {
				c.stopLeading()
				l := newLeader(ctx, c)
				l.running.Go(func() { l.models().Adopt(l.ctx) })
				l.running.Go(func() { l.searches.Run(l.ctx) })
				l.running.Go(func() { l.clients.Run(l.ctx) })
				l.running.Go(l.superviseSubmissions)
				l.running.Go(l.renewMemo)
				l.running.Go(l.awaitUpgrade)
				l.running.Go(l.loop)
				c.leading.Store(l)
				c.log.Info("leadership began", zap.Int("jobs", len(c.fsm.Recent())))
			}
		case !c.readOnly() && c.raft.Alone() && c.raft.WriteError() != nil:
			c.leadReadOnly(ctx)
		}
	}
}

// leadReadOnly lets the only voter answer reads until it can commit again.
func (c *Coordinator) leadReadOnly(ctx context.Context) {
	if err := c.raft.Replay(); err != nil {
		c.log.Error("cannot read the log", zap.Error(err))
		return
	}
	l := newLeader(ctx, c)
	l.readOnly = true
	c.leading.Store(l)
	c.log.Warn("answering only reads until the log can be written", zap.Error(c.raft.WriteError()))
}

func (c *Coordinator) readOnly() bool {
	l := c.leading.Load()
	return l != nil && l.readOnly
}

func (c *Coordinator) stopLeading() {
	if l := c.leading.Swap(nil); l != nil {
		l.end()
		l.running.Wait()
		l.texts.loading.Wait()
		c.log.Info("leadership ended")
	}
}

// catchUp waits until this node has applied everything that former leaders committed, and the cluster has an id.
// Before that it must not answer anybody. catchUp returns false if the node no longer
// leads.
func (c *Coordinator) catchUp(ctx context.Context) bool {
	for {
		err := c.raft.Barrier(barrierTimeout).Error()
		if err == nil {
			c.noteFresh()
			err = c.identity.EnsureID()
		}
		if err == nil {
			err = c.admitReturn()
		}
		if err == nil && len(c.raft.Members()) == 1 { // a group waits for its members in awaitUpgrade
			err = c.upgrade(ctx)
		}
		if err == nil {
			return true
		}
		c.log.Warn("elected, but could not catch up", zap.Error(err))
		if c.raft.State() != raft.Leader || ctxtime.Sleep(ctx, pollEvery) != nil {
			return false
		}
	}
}

// newLeader returns a leader that ends with ctx. Its loops do not run yet.
func newLeader(ctx context.Context, c *Coordinator) *leader {
	l := &leader{
		c: c, log: c.log, since: time.Now(),
		kick: make(chan struct{}, 1), counted: time.Now(),
		sessions: map[string]*session{}, live: map[string]*live{}, places: lastPlaces{turn: make(chan struct{}, 1)},
	}
	l.settling = settling{began: l.since, progress: l.since}
	if deleted := c.fsm.Deleted(); len(deleted) > 0 {
		l.cleaned = deleted[len(deleted)-1]
	}
	l.searches, l.memos = newSearchDriver(l), newMemos(c)
	l.requests.byKey = map[requestKey]*request{}
	l.clients.Config = l.callsConfig()
	l.pace()
	l.ctx, l.end = context.WithCancel(ctx)
	return l
}

// wake makes the loop run soon.
func (l *leader) wake() {
	select {
	case l.kick <- struct{}{}:
	default:
	}
}

// loop calls turn regularly, and whenever something changed, until the leadership ends.
func (l *leader) loop() {
	tick := time.NewTicker(planEvery)
	defer tick.Stop()
	defer l.c.watchdog.scheduling.end()

	l.c.watchdog.scheduling.step()
	logJobs := l.jobLogger()
	for {
		l.c.watchdog.scheduling.step()
		select {
		case <-l.ctx.Done():
			return
		case <-tick.C:
		case <-l.kick:
		}
		logJobs()
		if err := l.reconcile(); err != nil && l.ctx.Err() == nil {
			l.log.Warn("could not commit a decision", zap.Error(err))
		}
		_ = ctxtime.Sleep(l.ctx, l.paced.Load().rest) // the select notices the end
	}
}

// reconcile drops silent workers, commits the decisions of cluster.Plan, sends orders to the
// workers and commits their progress.
func (l *leader) reconcile() error {
	l.expire(time.Now())
	l.pace()
	for range planRounds {
		decisions := l.c.fsm.Plan(l.view(time.Now()))
		ops := make([]cluster.Op, len(decisions))
		for i, d := range decisions {
			ops[i] = d.Op
		}
		if err := l.commit(ops, func(i int, err error) {
			l.log.Info("decided", zap.Stringer("decision", decisions[i]), zap.Error(err))
		}); err != nil {
			return err
		}
		if len(decisions) == 0 {
			break
		}
	}
	l.sendOrders()
	l.forget()
	return l.flush(time.Now())
}

// commit proposes all commands, so that Raft can write many at once, and calls done with each answer
// in turn. It returns an error if this node no longer leads.
func (l *leader) commit(ops []cluster.Op, done func(i int, err error)) error {
	var answers []func() (string, error)
	for began := time.Now(); len(answers) < len(ops) && time.Since(began) < proposeTimeout; { // later ones if Raft hangs
		answers = append(answers, l.c.proposeAsync(ops[len(answers)]))
	}
	var lost error
	for i, answer := range answers {
		l.c.watchdog.scheduling.awaitRaft()
		_, err := answer()
		l.c.watchdog.scheduling.step()

		done(i, err)
		if errors.Is(err, replica.ErrNotLeading) {
			lost = err
		}
	}
	return lost
}

// expire ends sessions that have been silent for too long, and forgets workers that
// were lost long ago.
func (l *leader) expire(now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for id, s := range l.sessions {
		switch {
		case s.connected && !s.busy && now.Sub(s.seen) >= max(l.c.conf.WorkerTTL, s.minTTL):
			l.log.Warn("worker is silent", zap.String("worker", id), zap.Duration("for", now.Sub(s.seen)))
			s.leaveLocked(s.seen, fmt.Errorf("silent for %s", max(l.c.conf.WorkerTTL, s.minTTL)))
		case !s.connected && now.Sub(s.left) >= lostWorkerTTL:
			delete(l.sessions, id)
		}
	}
}

// flush commits the progress that is due, and reports generations that have stalled.
func (l *leader) flush(now time.Time) error {
	ops := l.count(now)
	for _, j := range l.c.fsm.Recent() {
		if op := l.due(j, now); op != nil {
			ops = append(ops, op)
		}
	}
	return l.commit(ops, func(int, error) {})
}

// count returns the command that counts the time since the last one, if that is due. It does not depend
// on the clock being right, nor on whether that is set meanwhile.
func (l *leader) count(now time.Time) []cluster.Op {
	keep, passed := l.c.conf.KeepFor, now.Sub(l.counted)
	if keep <= 0 || passed < min(countEvery, keep/10) {
		return nil
	}
	l.counted = now
	return []cluster.Op{&cluster.Pass{Time: min(passed, cluster.MaxPass)}}
}

// due returns the command about a job's progress that must be committed now, or nil.
func (l *leader) due(j *cluster.Job, now time.Time) cluster.Op {
	l.mu.Lock()
	defer l.mu.Unlock()
	p := l.live[j.ID]
	if j.Phase != cluster.Running {
		return nil
	}
	if p == nil || p.generation != j.Generation {
		p = l.liveLocked(j)
	}
	late := cluster.Epochs(p.history) > cluster.Epochs(j.History) || now.Sub(p.flushed) >= flushEvery
	if p.dirty && late {
		return p.takeLocked(j, now)
	}
	limit := max(l.c.conf.StallTimeout, l.c.conf.WorkerTTL) << min(max(j.Attempts-1, 0), 10)
	if now.Sub(p.reported) >= limit && len(j.Blames) == 0 && l.settling.settled {
		p.reported = now
		return &cluster.Broken{Job: j.ID, Generation: j.Generation, Blame: cluster.Blame{
			Error: fmt.Sprintf("no progress reported for %s", limit),
		}}
	}
	return nil
}
