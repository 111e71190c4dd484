package sessions

import (
	"context"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// helloTimeout bounds the wait for the first message of a session.
const helloTimeout = 5 * time.Second

// Progress receives the workers' reports of their training progress. [live.Tracker] implements it.
type Progress interface {
	Report(worker string, j *cluster.Job, m *pb.Progress)
	TakeUncommitted(job string) cluster.Op
}

// Server serves the workers' session streams, and keeps the Table up to date. All fields must be set.
type Server struct {
	*Table
	Progress Progress
	// Propose commits a command. Its error wraps replica.ErrNotLeading if the leadership was lost.
	Propose func(cluster.Op) (job string, err error)
	// VerifyLeader returns an error unless a quorum confirms that this coordinator still leads.
	VerifyLeader func() error
	// NotLeader returns a gRPC status that redirects the worker to the new leader.
	NotLeader func(code codes.Code, message string) error
	// WithIdentity wraps a stream so that its outgoing messages also carry the certificate information that workers
	// need, such as revocations. See identity.Service.Session.
	WithIdentity func(pb.Sessions_ConnectServer) pb.Sessions_ConnectServer
	// AddressProblem returns why other machines cannot connect to a worker, or "" if they can.
	AddressProblem func(context.Context, *pb.Hello) string
	// Go runs a function in a goroutine that the coordinator waits for at shutdown.
	Go func(func())
}

// Serve runs one worker's session. The calling goroutine sends orders, and a second goroutine receives the worker's
// messages. The receiver may outlive Serve, because gRPC interrupts its read only when the handler returns.
func (srv *Server) Serve(stream pb.Sessions_ConnectServer) error {
	admitted, err := srv.Throttles.sessions.TryAcquire(stream.Context(), admitTimeout)
	if err != nil {
		return status.Errorf(codes.ResourceExhausted, "coordinator %s cannot admit this worker yet: %v", srv.ID, err)
	}
	defer admitted()
	// Confirm the leadership first. A deposed leader has outdated state, and would order workers to leave jobs that it
	// has not heard of.
	if err := srv.VerifyLeader(); err != nil {
		return srv.NotLeader(codes.FailedPrecondition, err.Error())
	}
	hellos := make(chan *pb.Hello, 1)
	entered := make(chan *session, 1)
	recvErr := make(chan error, 1)
	srv.Go(func() { recvErr <- srv.receive(stream, hellos, entered) })
	hello, err := srv.awaitHello(hellos, recvErr)
	if err != nil {
		return err
	}
	session, err := srv.Enter(stream.Context(), hello)
	if err != nil {
		srv.Log.Warn("refused a worker's connection", zap.String("worker", hello.WorkerId), zap.String("address", hello.Address), zap.Error(err))
		return err
	}
	entered <- session
	admitted()
	srv.Go(func() { srv.watchReachability(session) })
	err = srv.send(session, srv.WithIdentity(stream), recvErr)
	srv.leave(session, err)
	return err
}

func (srv *Server) awaitHello(hellos <-chan *pb.Hello, recvErr <-chan error) (*pb.Hello, error) {
	late := time.NewTimer(helloTimeout)
	defer late.Stop()
	select {
	case hello := <-hellos:
		if hello.WorkerId == "" || hello.Address == "" || hello.Incarnation == "" {
			return nil, status.Error(codes.InvalidArgument, "the worker did not identify itself: its Hello message lacks worker_id, address or incarnation. Check that it runs the same release as the coordinator")
		}
		return hello, nil
	case err := <-recvErr:
		return nil, err
	case <-late.C:
		return nil, status.Errorf(codes.DeadlineExceeded, "the worker connected, but did not identify itself within %s", helloTimeout)
	case <-srv.ctx.Done():
		return nil, srv.NotLeader(codes.FailedPrecondition, "the cluster's leader changed, so the worker must reconnect")
	}
}

// send writes the queued orders to the worker until the session ends. It also sends a heartbeat at regular intervals,
// so that the worker quickly notices if this node hangs.
func (srv *Server) send(session *session, stream pb.Sessions_ConnectServer, recvErr <-chan error) error {
	beat := time.NewTimer(session.heartbeat)
	defer beat.Stop()
	var memo *pb.Memo // the recovery data that was last sent to this worker
	for {
		select {
		case m := <-session.out:
			if err := stream.Send(m); err != nil {
				return err
			}
		case <-beat.C:
			paced := srv.paced.Load()
			beat.Reset(paced.Heartbeat)
			m := &pb.ConnectResponse{ReconnectSpreadMs: paced.Spread.Milliseconds()}
			if now := srv.sealer.current.Load(); now != memo && session.sealer != nil {
				m.Memo, memo = now, now
			}
			if err := stream.Send(m); err != nil {
				return err
			}
		case err := <-recvErr:
			return err
		case <-session.ctx.Done():
			return status.Error(codes.Aborted, context.Cause(session.ctx).Error())
		case <-srv.ctx.Done():
			return srv.NotLeader(codes.FailedPrecondition, "the cluster's leader changed, so the worker must reconnect")
		}
	}
}

// receive processes the worker's messages until the stream ends.
func (srv *Server) receive(stream pb.Sessions_ConnectServer, hellos chan<- *pb.Hello, entered <-chan *session) error {
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	if first.GetHello() == nil {
		return status.Error(codes.InvalidArgument, "the worker did not begin its connection with a Hello message; check that it runs the same release as the coordinator")
	}
	hellos <- first.GetHello()
	var s *session
	select {
	case s = <-entered:
	case <-stream.Context().Done():
		return stream.Context().Err()
	}
	for {
		m, err := stream.Recv()
		if err != nil {
			return err
		}
		srv.recordSeen(s, m, true)
		if err := srv.handle(s, m); err != nil {
			return err
		}
		srv.recordSeen(s, m, false)
	}
}

// recordSeen records that a message has arrived from the worker. The last argument is true while the message is being
// handled, which keeps the worker from timing out. For a heartbeat, recordSeen also stores when the worker's
// certificate expires.
func (srv *Server) recordSeen(s *session, m *pb.ConnectRequest, busy bool) {
	srv.mu.Lock()
	defer srv.mu.Unlock()
	s.seen, s.busy = time.Now(), busy
	if beat := m.GetHeartbeat(); beat != nil {
		s.certificateEnds = beat.CertificateEnds
	}
}
