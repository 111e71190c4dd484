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

// maxElectionWait limits the wait for an election in Connect. Workers of all releases give up after 3 s.
const maxElectionWait = 2 * time.Second

// sessionService implements the Sessions service.
type sessionService struct {
	pb.UnimplementedSessionsServer
	c *Coordinator
}

// awaitElection waits briefly if the leader has just fallen silent. Workers may notice that before the followers do.
// One that is sent on, or back to that leader, can wait at a dead address until the next leader takes it for lost.
func (c *Coordinator) awaitElection(ctx context.Context) {
	timeout := c.conf.ElectionTimeout
	for began := time.Now(); c.leading.Load() == nil && c.stopping.Err() == nil && time.Since(began) < maxElectionWait; {
		silence := time.Since(c.raft.LastContact())
		follows := c.raft.State() == raft.Follower && c.leaderAddress() != "" && silence < timeout
		isolated := silence > 4*timeout // the others may have a leader
		if follows || isolated || ctxtime.Sleep(ctx, pollEvery) != nil {
			return
		}
	}
}

// Connect runs the session of a worker, if this node leads.
func (s *sessionService) Connect(stream pb.Sessions_ConnectServer) error {
	s.c.awaitElection(stream.Context())
	l := s.c.leading.Load()
	if l == nil {
		return s.c.notLeader(codes.FailedPrecondition, "coordinator "+s.c.conf.ID+" does not lead")
	}
	return l.streams.Serve(stream)
}

// reachTimeout is how long TCP may take to connect to a worker that counts as reachable.
const reachTimeout = time.Second

// addressProblem returns why other machines cannot connect to a worker, or "".
func (c *Coordinator) addressProblem(ctx context.Context, hello *pb.Hello) string {
	if secure.Loopback(hello.Address) && !secure.Loopback(c.conf.Advertise) {
		return "other machines cannot call a loopback address"
	}
	who := &pb.IdentifyRequest{WorkerId: hello.WorkerId, Incarnation: hello.Incarnation}
	if err := tunnel.Identify(ctx, secure.Direct(c.conf.Security), c.toWorkers.options, hello.Address, who, reachTimeout); err != nil {
		return convert.Truncate(err.Error())
	}
	return ""
}

// openSessions creates the parts of a new leader that deal with workers.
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
