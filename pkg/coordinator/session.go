package coordinator

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
	"github.com/lockstep-ml/lockstep/internal/perf/placement"
	transport "github.com/lockstep-ml/lockstep/internal/transport/session"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/auth"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/convert"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// queueLength is the number of orders that may wait to be sent to one worker. If the
// queue is full the worker is dropped, so that it never blocks the leader.
const queueLength = 256

// errSuperseded ends a session when its worker opens another.
var errSuperseded = errors.New("the worker opened another session")

// session is one worker as the leader sees it. It moves through
//
//	           enter                 leave (stream broke, silent, too slow)
//	(unknown) -------> connected -----------------------------------------> left
//	                       ^                                                 |
//	                       +------------------- enter -----------------------+
//
// The leader's lock guards all but out, ctx and memos.
type session struct {
	hello        *pb.Hello
	release      string // of hello.Version
	out          chan *pb.ConnectResponse
	ctx          context.Context // ends with the session
	cancel       context.CancelCauseFunc
	connected    bool
	leaving      bool   // the worker stops, and only reports what it finishes; set by the goroutine that receives
	stopped      string // the last incarnation of the worker that was leaving, also in an earlier session
	opened       time.Time
	heartbeat    time.Duration // the interval that the worker was told
	minTTL       time.Duration // replaces a shorter Config.WorkerTTL
	seen         time.Time     // when its last message arrived
	busy         bool          // that message is being committed, so later ones wait unread
	left         time.Time
	throughput   cluster.Pace
	throughputAt time.Time
	network      cluster.Network
	paces, steps placement.Meter // average the reports for throughput and network
	networkAt    time.Time
	// invited is the key of the job to which the last assignment only invited it, and ready that of the job whose
	// invitation it answered at readyAt, by the leader's clock.
	invited, ready string
	readyAt        time.Time
	load           *pb.Load // the last one reported
	// certificateEnds is when the worker's certificate ends; nil if it has none.
	certificateEnds *timestamppb.Timestamp
	reach           reachability
	tunnels         atomic.Int32 // that it has requested, and that have not ended
	// These maps have the keys of jobs.
	held   map[string]cluster.Cursor
	saved  map[string]cluster.Cursor // the part of held that is on the worker's disk
	joined map[string]uint64         // see cluster.Worker
	// assigned maps each job that the worker may be working on to the last generation
	// that was assigned to it, or 0 if the worker already had the job when it connected.
	assigned map[string]uint64
	// finishing has the jobs whose release allowed the worker to finish its step.
	finishing map[string]bool
	handOvers map[string]handOver
	// saving is the last order to save a suspended job, and vacated the last that the worker has answered.
	saving  saveOrder
	vacated generationOf

	memos     *memos // nil unless the worker may carry them
	recalling bool   // it has yet to answer a Recall
}

// enter opens a session for a worker, in place of any older one. It refuses workers of
// another protocol, and a worker whose id belongs to another process that is still alive.
func (l *leader) enter(ctx context.Context, hello *pb.Hello) (*session, error) {
	if hello.Edition != buildinfo.Protocol {
		if auth.CheckWorkerName(ctx, hello.WorkerId) == nil {
			l.refuse(hello)
		}
		return nil, status.Errorf(codes.FailedPrecondition, "worker %s (version %s) has protocol %d, but coordinator %s (version %s) has protocol %d: "+
			"install the same build on all machines of the cluster", hello.WorkerId, hello.Version, hello.Edition, l.c.conf.ID, buildinfo.Version(), buildinfo.Protocol)
	}
	if err := auth.CheckWorkerName(ctx, hello.WorkerId); err != nil {
		return nil, err
	}
	s := &session{
		hello: hello, release: buildinfo.ReleaseOf(hello.Version), out: make(chan *pb.ConnectResponse, queueLength),
		connected: true, opened: time.Now(), heartbeat: l.paced.Load().heartbeat, seen: time.Now(), minTTL: transport.MinTTL(ctx),
		held: map[string]cluster.Cursor{}, saved: map[string]cluster.Cursor{}, joined: map[string]uint64{}, assigned: map[string]uint64{},
		finishing: map[string]bool{}, handOvers: map[string]handOver{},
	}
	if l.memos.trusts(auth.CallerOf(ctx)) {
		if err := l.learnFromHello(hello); err != nil {
			return nil, err
		}
		s.memos, s.seen = l.memos, time.Now()
	}
	s.ctx, s.cancel = context.WithCancelCause(ctx)
	s.noteHeld()
	s.out <- &pb.ConnectResponse{Message: &pb.ConnectResponse_Welcome{Welcome: &pb.Welcome{
		CoordinatorId: l.c.conf.ID, HeartbeatMs: s.heartbeat.Milliseconds(), WorkerTtlMs: l.c.conf.WorkerTTL.Milliseconds(),
	}}}
	l.mu.Lock()
	if old := l.sessions[hello.WorkerId]; old != nil && old.connected {
		if old.hello.Incarnation != hello.Incarnation && time.Since(old.seen) < 3*old.heartbeat {
			l.mu.Unlock()
			return nil, status.Errorf(codes.AlreadyExists, "worker id %q is in use by the worker at %s: give each worker its own --id",
				hello.WorkerId, old.hello.Address)
		}
		old.leaveLocked(time.Now(), errSuperseded)
	}
	if old := l.sessions[hello.WorkerId]; old != nil {
		s.stopped = old.stopped
	}
	s.reach = newReachability(ctx, hello, l.sessions[hello.WorkerId])
	l.sessions[hello.WorkerId] = s
	l.recallLocked(s)
	l.refused.drop(hello.WorkerId)
	l.arrivals.add(time.Now())
	l.mu.Unlock()
	l.log.Info("worker connected", zap.String("worker", hello.WorkerId), zap.String("address", hello.Address),
		zap.String("isa", hello.Isa), zap.Int32("threads", hello.Threads), zap.Int("held", len(hello.Held)))
	l.wake()
	return s, nil
}

// noteHeld records the states that the worker of a new session has announced.
func (s *session) noteHeld() {
	for _, h := range s.hello.Held {
		s.held[h.JobId], s.joined[h.JobId] = convert.FromCursor(h.Cursor), h.Generation
		s.assigned[h.JobId] = 0
		if h.Generation == 0 {
			s.saved[h.JobId] = convert.FromCursor(h.Cursor)
		}
	}
}

// leave records that the session's stream has ended.
func (l *leader) leave(s *session, why error) {
	l.mu.Lock()
	was := s.connected
	s.leaveLocked(time.Now(), why)
	l.mu.Unlock()
	if was {
		l.log.Warn("worker disconnected", zap.String("worker", s.hello.WorkerId), zap.Error(why))
	}
	l.wake()
}

func (s *session) leaveLocked(at time.Time, why error) {
	if s.connected {
		s.connected, s.left = false, at
	}
	s.cancel(why)
}

// alive reports whether the worker counts as alive.
func (s *session) alive(now time.Time, conf Config) bool {
	if s.leaving {
		return false
	}
	if s.connected {
		return s.busy || now.Sub(s.seen) < max(conf.WorkerTTL, s.minTTL)
	}
	return now.Sub(s.left) < conf.ReconnectGrace
}

// holdsLocked records that the worker has the state at this cursor, or a later one.
func (s *session) holdsLocked(job string, at cluster.Cursor) {
	if known, ok := s.held[job]; !ok || at.Compare(known) > 0 {
		s.held[job] = at
	}
}

// brokeLocked records the state that the worker has after its ring broke. That may be less than it
// had announced, if a checkpoint on its disk was damaged.
func (s *session) brokeLocked(j *cluster.Job, b *pb.RingBroken) {
	if saved, ok := s.saved[j.Key]; ok && b.Generation == j.Generation && (b.Held == nil || convert.FromCursor(b.Held).Compare(saved) < 0) {
		delete(s.saved, j.Key)
		delete(s.held, j.Key)
	}
	if b.Held != nil {
		s.holdsLocked(j.Key, convert.FromCursor(b.Held))
	}
}

// savedLocked records that the worker has the state at this cursor on its disk.
func (s *session) savedLocked(job string, at cluster.Cursor) {
	s.holdsLocked(job, at)
	if known, ok := s.saved[job]; !ok || at.Compare(known) > 0 {
		s.saved[job] = at
	}
}

// sendLocked queues an order. If the queue is full, it ends the session.
func (s *session) sendLocked(m *pb.ConnectResponse) {
	select {
	case s.out <- m:
	default:
		s.leaveLocked(time.Now(), errors.New("too slow: its queue of orders is full"))
	}
}
