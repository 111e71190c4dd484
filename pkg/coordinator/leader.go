package coordinator

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/calls"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/hpsearch"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/live"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/planning"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/replica"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/sessions"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/submissions"
)

const (
	planEvery = 100 * time.Millisecond
	// planRounds is the maximum number of times that one iteration of the scheduling loop plans and commits decisions.
	planRounds = 4
	// countEvery is how often the leader commits the elapsed time to the Raft log. The cluster adds up these entries to
	// determine when an ended job is older than Config.KeepFor.
	countEvery = time.Minute
)

// leader holds the state that a node has only while it is the Raft leader, such as the workers' sessions. It also runs
// the scheduling loop. Each election win creates a new leader value.
type leader struct {
	c       *Coordinator
	log     *zap.Logger
	since   time.Time
	ctx     context.Context // is canceled when the leadership ends
	end     context.CancelFunc
	wakeups chan struct{}  // wakes the scheduling loop; has a buffer of one
	running sync.WaitGroup // tracks the leader's background goroutines
	// readOnly is true if the Raft log cannot be written. A read-only leader runs no background loops and accepts no
	// worker sessions.
	readOnly bool
	// counted is when the scheduling loop last recorded the passage of time in the Raft log; see countTime.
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

// trackLeadership starts and stops the node's leader role until ctx is canceled. It reacts to Raft granting and revoking
// leadership, and to the disk failing and recovering (see diskguard.go).
func (c *Coordinator) trackLeadership(ctx context.Context) {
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
			// A change of leadership normally stops the current leader, but a read-only leader keeps serving reads. On
			// a full disk, Raft may repeatedly win an election and then step down because it cannot write its first
			// entry.
			if !c.readOnly() {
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
				l.running.Go(l.handOverWhenFull)
				l.running.Go(l.loop)
				c.leading.Store(l)
				c.log.Info("leadership began", zap.Int("jobs", len(c.fsm.Recent())))
			}
		case !c.readOnly() && c.raft.Alone() && c.raft.WriteError() != nil:
			c.leadReadOnly(ctx)
		}
	}
}

// leadReadOnly starts a leader that answers only reads. A cluster's only voter uses it while the Raft log cannot be
// written.
func (c *Coordinator) leadReadOnly(ctx context.Context) {
	if err := c.raft.Replay(); err != nil {
		c.log.Error("cannot read the Raft log", zap.Error(err))
		return
	}
	l := newLeader(ctx, c)
	l.readOnly = true
	c.leading.Store(l)
	c.log.Warn("this coordinator cannot write its Raft log, so it is answering only reads until it can", zap.Error(c.raft.WriteError()))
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

// catchUp prepares a newly elected node for serving requests. It waits until the node has applied everything that
// earlier leaders committed, and makes sure that the cluster has an id. The node must not answer any request as the
// leader before that.
//
// catchUp returns false if the node loses the leadership meanwhile.
func (c *Coordinator) catchUp(ctx context.Context) bool {
	for {
		err := c.raft.Barrier(barrierTimeout).Error()
		if err == nil {
			c.noteFresh()
			err = c.identity.EnsureID()
		}
		if err == nil {
			err = c.commitStateReset()
		}
		// A single coordinator can switch to the newest version of the Raft log format right away. A larger group must
		// wait until all members support that version, which awaitUpgrade does in the background.
		if err == nil && len(c.raft.Members()) == 1 {
			err = c.upgrade(ctx)
		}
		if err == nil {
			return true
		}
		c.log.Warn("this coordinator was elected leader, but could not catch up with the Raft log", zap.Error(err))
		if c.raft.State() != raft.Leader || ctxtime.Sleep(ctx, pollEvery) != nil {
			return false
		}
	}
}

// newLeader creates the state for a leadership that ends when ctx is canceled. It does not start the leader's
// goroutines.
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

// view returns the scheduler's input that is not replicated: the live workers, and the jobs that are waiting for their
// clients.
func (l *leader) view(now time.Time) cluster.View {
	jobs := l.c.fsm.Recent()
	v := l.sessions.View(jobs, now)
	v.KeepFor, v.TimeSlice = l.c.conf.KeepFor, l.c.conf.TimeSlice
	v.Clients = l.clients.Waits(jobs, now)
	return v
}

// wake makes the scheduling loop run soon. It never blocks.
func (l *leader) wake() {
	select {
	case l.wakeups <- struct{}{}:
	default:
	}
}

// loop is the scheduling loop. It calls reconcile periodically and after every wake, until the leadership ends.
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
			l.log.Warn("could not commit a scheduling decision to the Raft log", zap.Error(err))
		}
		// Pause so that a large cluster cannot keep this loop permanently busy. Ignore the error: the select above
		// notices when the leadership ends.
		_ = ctxtime.Sleep(l.ctx, l.sessions.Intervals().Rest)
	}
}

// reconcile runs one iteration of the scheduling loop. It drops workers that have timed out, commits the decisions of
// cluster.Plan, sends the resulting orders to the workers, and commits the jobs' progress.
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
			message := "decided"
			if err != nil {
				message = "a scheduling decision could not be applied; the leader will plan again"
			}
			l.log.Info(message, zap.Stringer("decision", decisions[i]), zap.Error(err))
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

// commit submits all commands to Raft before waiting for any result, so that Raft can write them in one batch. It then
// passes each result to the callback, in order. It returns an error if this node is no longer the leader.
func (l *leader) commit(ops []cluster.Op, done func(i int, err error)) error {
	var answers []func() (string, error)
	// Stop submitting if Raft is blocked. The remaining commands are left to a later iteration of the scheduling loop.
	for began := time.Now(); len(answers) < len(ops) && time.Since(began) < proposeTimeout; {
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

// flush commits the progress of running jobs when it is due. For a job whose workers have stopped reporting progress,
// it commits that their ring is broken.
func (l *leader) flush(now time.Time) error {
	ops := l.countTime(now)
	for _, j := range l.c.fsm.Recent() {
		if op := l.progress.Due(j, now); op != nil {
			ops = append(ops, op)
		}
	}
	return l.commit(ops, func(int, error) {})
}

// countTime returns the command that records how much time has elapsed since the previous such command, or nil if none
// is due. It uses the monotonic clock, so a wall clock that is wrong or gets adjusted cannot cause jobs to expire
// early.
func (l *leader) countTime(now time.Time) []cluster.Op {
	keep, passed := l.c.conf.KeepFor, now.Sub(l.counted)
	if keep <= 0 || passed < min(countEvery, keep/10) {
		return nil
	}
	l.counted = now
	return []cluster.Op{&cluster.Pass{Time: min(passed, cluster.MaxPass)}}
}
