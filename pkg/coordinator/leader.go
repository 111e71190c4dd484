package coordinator

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/calls"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/hpsearch"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/live"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/planning"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/replica"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/sessions"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/submissions"
)

const (
	planEvery  = 100 * time.Millisecond
	planRounds = 4 // rounds of planning and committing per turn of the loop
	// countEvery is the time between two entries in the log that count the time for Config.KeepFor.
	countEvery = time.Minute
)

// leader holds what a node has only while it leads. It connects the parts that last for one leadership, such as the workers'
// sessions, and runs the scheduling loop.
type leader struct {
	c       *Coordinator
	log     *zap.Logger
	since   time.Time
	ctx     context.Context // ends with the leadership
	end     context.CancelFunc
	wakeups chan struct{}  // wakes the loop; has room for one
	running sync.WaitGroup // its loops
	// readOnly means that the log cannot be written. There are no loops and no sessions then.
	readOnly bool
	// counted is when the loop last counted the time that passes.
	counted time.Time

	sessions    *sessions.Table
	streams     *sessions.Server
	orders      *sessions.Dispatcher
	progress    *live.Tracker
	surveyor    *planning.Surveyor
	submissions *submissions.Manager
	searches    *hpsearch.Driver
	clients     calls.Clients
	locations   locationCache
}

// follow starts and stops the leader as Raft grants and revokes leadership, and as the disk fails and recovers (diskguard.go),
// until ctx ends.
func (c *Coordinator) follow(ctx context.Context) {
	defer c.watchdog.Election.End()
	defer c.stopLeading()
	check := time.NewTicker(diskCheckEvery)
	defer check.Stop()
	for elected := false; ; {
		c.watchdog.Election.AwaitRaft()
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
				l.running.Go(l.submissions.Supervise)
				l.running.Go(l.sessions.RenewMemo)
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
		l.orders.Wait()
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
		wakeups: make(chan struct{}, 1), counted: time.Now(),
		locations: locationCache{lock: make(chan struct{}, 1)},
	}
	l.ctx, l.end = context.WithCancel(ctx)
	l.openSessions()
	l.surveyor = &planning.Surveyor{State: c.fsm.Clone, View: l.view, Dial: c.connTo, Log: c.log}
	l.searches = newSearchDriver(l)
	l.submissions = c.submissions.NewManager(l.ctx)
	l.clients.Config = l.callsConfig()
	return l
}

// view describes the live workers and the clients to cluster.Plan.
func (l *leader) view(now time.Time) cluster.View {
	jobs := l.c.fsm.Recent()
	v := l.sessions.View(jobs, now)
	v.KeepFor, v.TimeSlice = l.c.conf.KeepFor, l.c.conf.TimeSlice
	v.Clients = l.clients.Waits(jobs, now)
	return v
}

// wake makes the loop run soon.
func (l *leader) wake() {
	select {
	case l.wakeups <- struct{}{}:
	default:
	}
}

// loop calls reconcile regularly, and whenever something has changed, until the leadership ends.
func (l *leader) loop() {
	tick := time.NewTicker(planEvery)
	defer tick.Stop()
	defer l.c.watchdog.Scheduling.End()

	l.c.watchdog.Scheduling.Step()
	logJobs := l.jobLogger()
	for {
		l.c.watchdog.Scheduling.Step()
		select {
		case <-l.ctx.Done():
			return
		case <-tick.C:
		case <-l.wakeups:
		}
		logJobs()
		if err := l.reconcile(); err != nil && l.ctx.Err() == nil {
			l.log.Warn("could not commit a decision", zap.Error(err))
		}
		_ = ctxtime.Sleep(l.ctx, l.sessions.Intervals().Rest) // the select notices the end
	}
}

// reconcile drops silent workers, commits the decisions of cluster.Plan, sends orders to the
// workers and commits their progress.
func (l *leader) reconcile() error {
	l.sessions.Expire(time.Now())
	l.sessions.Pace()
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
	l.orders.SendOrders()
	l.progress.ForgetEnded()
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
		l.c.watchdog.Scheduling.AwaitRaft()
		_, err := answer()
		l.c.watchdog.Scheduling.Step()

		done(i, err)
		if errors.Is(err, replica.ErrNotLeading) {
			lost = err
		}
	}
	return lost
}

// flush commits the progress that is due, and reports generations that have stalled.
func (l *leader) flush(now time.Time) error {
	ops := l.countTime(now)
	for _, j := range l.c.fsm.Recent() {
		if op := l.progress.Due(j, now); op != nil {
			ops = append(ops, op)
		}
	}
	return l.commit(ops, func(int, error) {})
}

// countTime returns the command that counts the time since the last one, if that is due. It does not depend
// on the clock being right, nor on whether that is set meanwhile.
func (l *leader) countTime(now time.Time) []cluster.Op {
	keep, passed := l.c.conf.KeepFor, now.Sub(l.counted)
	if keep <= 0 || passed < min(countEvery, keep/10) {
		return nil
	}
	l.counted = now
	return []cluster.Op{&cluster.Pass{Time: min(passed, cluster.MaxPass)}}
}
