package sessions

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/perf/placement"
	transport "github.com/lockstep-ml/lockstep/internal/transport/session"
	"github.com/lockstep-ml/lockstep/internal/transport/tunnel"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/auth"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/pacing"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// pollEvery is the polling interval for callers that wait for a condition.
const pollEvery = 20 * time.Millisecond

// lostWorkerTTL is how long a lost worker stays in the list of nodes.
const lostWorkerTTL = time.Hour

// State is the part of the replicated state that this package reads. [replica.FSM] implements it.
type State interface {
	Recent() []*cluster.Job
	ByKey(key string) (*cluster.Job, error)
	Deleted() []string
	Clone() *cluster.State
	Read(func(*cluster.State))
	Changed() <-chan struct{}
}

// Config holds the settings and dependencies of a Table.
type Config struct {
	// These fields are copied from the fields of the same names in coordinator.Config.
	ID, Authority                                string
	HeartbeatInterval, WorkerTTL, ReconnectGrace time.Duration

	Log *zap.Logger
	// Now returns the wall-clock time for the scheduler and the replicated state. Timeouts use the monotonic clock instead.
	Now   func() time.Time
	State State
	// Reconcile commits data that was recovered from a worker after a restore. Its error is a gRPC status.
	Reconcile func(...*cluster.Reconcile) error
	// Restoring reports whether a backup is being restored. The state is incomplete then, so workers get no orders.
	Restoring func() bool
	// Wake makes the scheduling loop run soon.
	Wake func()

	// Throttles and Tunnels are owned by the coordinator rather than by the Table, because a throttled operation or a
	// tunnel can outlive the leadership.
	Throttles Throttles
	Tunnels   *tunnel.Exchange
	// HandshakesCongested reports whether connections are queuing for their TLS handshake, or whether one was rejected
	// after the given time.
	HandshakesCongested func(after time.Time) bool
}

// Table holds the sessions of all workers. Each leadership has its own Table.
type Table struct {
	Config
	ctx    context.Context // is canceled when the leadership ends
	since  time.Time       // when the leadership began
	sealer *memoSealer
	paced  atomic.Pointer[pacing.Intervals]

	mu       sync.Mutex          // guards the fields below, and the fields of each session
	sessions map[string]*session // by worker id
	grace    arrivalGrace
	arrivals arrivals
	refused  refusals
}

// NewTable returns an empty Table for a leadership that began at the given time, and that ends when ctx is canceled.
func NewTable(ctx context.Context, since time.Time, conf Config) *Table {
	t := &Table{
		Config: conf, ctx: ctx, since: since, sealer: newMemoSealer(conf.State, conf.Authority),
		sessions: map[string]*session{}, grace: arrivalGrace{began: since, lastReturn: since},
	}
	t.Pace()
	return t
}

// Enter opens a session for a worker, replacing any earlier session of that worker. It rejects a worker with an
// incompatible version, and a worker whose id is in use by another live process.
func (t *Table) Enter(ctx context.Context, hello *pb.Hello) (*session, error) {
	if err := t.checkVersion(hello); err != nil {
		if auth.CheckWorkerName(ctx, hello.WorkerId) == nil {
			t.refuse(hello)
		}
		return nil, err
	}
	if err := auth.CheckWorkerName(ctx, hello.WorkerId); err != nil {
		return nil, err
	}
	s := &session{
		hello: hello, release: buildinfo.ReleaseOf(hello.Version), out: make(chan *pb.ConnectResponse, queueLength),
		connected: true, opened: time.Now(), heartbeat: t.paced.Load().Heartbeat, seen: time.Now(), minTTL: transport.MinTTL(ctx),
		held: map[string]cluster.Cursor{}, saved: map[string]cluster.Cursor{}, joined: map[string]uint64{}, assigned: map[string]uint64{},
		finishing: map[string]bool{}, handOvers: map[string]handOver{}, cores: placement.CoresOf(hello.Machine, hello.Cpus, 0),
	}
	if t.sealer.trusts(auth.CallerOf(ctx)) {
		if err := t.recoverFromHello(hello); err != nil {
			return nil, err
		}
		s.sealer, s.seen = t.sealer, time.Now()
	}
	s.ctx, s.cancel = context.WithCancelCause(ctx)
	s.noteHeld()
	s.out <- &pb.ConnectResponse{Message: &pb.ConnectResponse_Welcome{Welcome: &pb.Welcome{
		CoordinatorId: t.ID, HeartbeatMs: s.heartbeat.Milliseconds(), WorkerTtlMs: t.WorkerTTL.Milliseconds(),
	}}}
	t.mu.Lock()
	if old := t.sessions[hello.WorkerId]; old != nil && old.connected {
		// A different process with the same id is a duplicate if the old process still sends heartbeats. Otherwise the
		// worker has restarted.
		if old.hello.Incarnation != hello.Incarnation && time.Since(old.seen) < 3*old.heartbeat {
			t.mu.Unlock()
			return nil, status.Errorf(codes.AlreadyExists, "worker id %q is in use by the worker at %s: give each worker its own --id",
				hello.WorkerId, old.hello.Address)
		}
		old.leaveLocked(time.Now(), errSuperseded)
	}
	if old := t.sessions[hello.WorkerId]; old != nil {
		s.stopped = old.stopped
	}
	s.reach = newReachability(ctx, hello, t.sessions[hello.WorkerId])
	t.sessions[hello.WorkerId] = s
	t.recallLocked(s)
	t.refused.drop(hello.WorkerId)
	t.arrivals.add(time.Now())
	t.mu.Unlock()
	t.Log.Info("worker connected", zap.String("worker", hello.WorkerId), zap.String("address", hello.Address),
		zap.String("isa", hello.Isa), zap.Int32("threads", hello.Threads), zap.Int("held", len(hello.Held)))
	t.Wake()
	return s, nil
}

// leave records that the session's stream has ended.
func (t *Table) leave(s *session, why error) {
	t.mu.Lock()
	was := s.connected
	s.leaveLocked(time.Now(), why)
	t.mu.Unlock()
	if was {
		t.Log.Warn("worker disconnected", zap.String("worker", s.hello.WorkerId), zap.Error(why))
	}
	t.Wake()
}

// Expire ends the sessions of workers that have timed out. It also removes workers that have been disconnected for
// lostWorkerTTL.
func (t *Table) Expire(now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for id, s := range t.sessions {
		switch {
		case s.connected && !s.busy && now.Sub(s.seen) >= max(t.WorkerTTL, s.minTTL):
			t.Log.Warn("worker is silent: its heartbeats have stopped, so it is considered lost", zap.String("worker", id), zap.Duration("for", now.Sub(s.seen)))
			s.timedOut = true
			s.leaveLocked(s.seen, fmt.Errorf("the worker sent no heartbeat for %s", max(t.WorkerTTL, s.minTTL)))
		case !s.connected && now.Sub(s.left) >= lostWorkerTTL:
			delete(t.sessions, id)
		}
	}
}

// DisconnectAll ends every session, as if the network had failed. Tests use it.
func (t *Table) DisconnectAll(why error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, s := range t.sessions {
		s.leaveLocked(time.Now(), why)
	}
}

// MembersHold records that all workers of a job have its training state at the given position or later.
func (t *Table) MembersHold(j *cluster.Job, at cluster.Cursor) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, member := range j.Members {
		if s := t.sessions[member.Worker]; s != nil && s.hello.Incarnation == member.Incarnation && !j.Turn.Saving {
			s.holdsLocked(j.Key, at)
		}
	}
}

// Intervals returns how often the leader should do its periodic work, as computed by the last call of [Table.Pace].
func (t *Table) Intervals() *pacing.Intervals { return t.paced.Load() }

// Pace recomputes the intervals of the leader's periodic work from the size of the cluster. It also counts the workers
// of running jobs, so that a new leader has the right size before those workers have reconnected.
func (t *Table) Pace() {
	var members, running int
	for _, j := range t.State.Recent() {
		if j.Phase == cluster.Running {
			members, running = members+len(j.Members), running+1
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	connected := 0
	for _, s := range t.sessions {
		if s.connected { // Count only connected workers, because lost workers stay in the table for an hour.
			connected++
		}
	}
	t.paced.Store(new(pacing.For(max(members, connected), running, t.HeartbeatInterval, t.WorkerTTL)))
}
