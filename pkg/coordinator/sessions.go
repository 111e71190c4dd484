package coordinator

import (
	"context"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc/codes"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/internal/transport/tunnel"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/convert"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/live"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/sessions"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// maxElectionWait is how long Connect waits for an election to finish. It must stay below 3 s, after which workers of
// all releases give up.
const maxElectionWait = 2 * time.Second

// sessionService implements the Sessions service.
type sessionService struct {
	pb.UnimplementedSessionsServer
	c *Coordinator
}

// awaitElection briefly delays a connecting worker while an election may be under way.
//
// Workers can notice a dead leader before the followers do. If this node redirected such a worker right away, the
// worker could end up waiting at a dead address until the new leader declares it lost.
func (c *Coordinator) awaitElection(ctx context.Context) {
	timeout := c.conf.ElectionTimeout
	for began := time.Now(); c.leading.Load() == nil && c.stopping.Err() == nil && time.Since(began) < maxElectionWait; {
		silence := time.Since(c.raft.LastContact())
		follows := c.raft.State() == raft.Follower && c.leaderAddress() != "" && silence < timeout
		// If this node has not heard from a leader for several election timeouts, it is probably cut off, and the other
		// nodes may well have a leader. Waiting here would then not help the worker.
		isolated := silence > 4*timeout
		if follows || isolated || ctxtime.Sleep(ctx, pollEvery) != nil {
			return
		}
	}
}

// Connect serves a worker's session stream. If this node is not the leader, Connect redirects the worker to the leader.
func (s *sessionService) Connect(stream pb.Sessions_ConnectServer) error {
	s.c.awaitElection(stream.Context())
	l := s.c.leading.Load()
	if l == nil {
		return s.c.notLeader(codes.FailedPrecondition, "coordinator "+s.c.conf.ID+" is not the leader")
	}
	return l.streams.Serve(stream)
}

// reachTimeout is the timeout for the TCP connection that tests whether a worker is reachable.
const reachTimeout = time.Second

// addressProblem tests whether other machines can connect to a worker's advertised address. It returns the reason if
// they cannot, and "" if they can.
func (c *Coordinator) addressProblem(ctx context.Context, hello *pb.Hello) string {
	if secure.Loopback(hello.Address) && !secure.Loopback(c.conf.Advertise) {
		return "other machines cannot connect to a loopback address"
	}
	who := &pb.IdentifyRequest{WorkerId: hello.WorkerId, Incarnation: hello.Incarnation}
	if err := tunnel.Identify(ctx, secure.Direct(c.conf.Security), c.toWorkers.options, hello.Address, who, reachTimeout); err != nil {
		return convert.Truncate(err.Error())
	}
	return ""
}

// openSessions creates the components with which a new leader manages its workers.
func (l *leader) openSessions() {
	c := l.c
	l.sessions = sessions.NewTable(l.ctx, l.since, sessions.Config{
		ID: c.conf.ID, Authority: c.conf.Authority, HeartbeatInterval: c.conf.HeartbeatInterval, WorkerTTL: c.conf.WorkerTTL, ReconnectGrace: c.conf.ReconnectGrace,
		Log: c.log, Now: c.conf.Faults.Now, State: c.fsm, Reconcile: c.reconcile, Wake: l.wake,
		Restoring: func() bool { return c.restoring.Load() > 0 },
		Throttles: c.throttles, Tunnels: &c.tunnels.Exchange, HandshakesCongested: c.mux.Congested,
	})
	l.progress = live.NewTracker(live.Config{
		State: c.fsm, Workers: l.sessions, Clients: &l.clients, Recorded: c.recorder.Steps, StallTimeout: max(c.conf.StallTimeout, c.conf.WorkerTTL),
	})
	l.streams = &sessions.Server{
		Table: l.sessions, Progress: l.progress, Propose: c.propose, NotLeader: c.notLeader,
		VerifyLeader: func() error { return c.raft.VerifyLeader().Error() },
		WithIdentity: c.identity.Session, AddressProblem: c.addressProblem, Go: c.receivers.Go,
	}
	l.orders = sessions.NewDispatcher(l.sessions, c.files.LoadJob, c.propose)
}
