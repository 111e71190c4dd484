// Package session keeps a worker connected to the leading coordinator. A session is one bidirectional gRPC stream, on
// which the worker sends heartbeats, progress and reports, and receives job assignments.
package session

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

const (
	// progressInterval is the time between progress reports.
	progressInterval = 500 * time.Millisecond

	// The leader declares a worker lost after a period of silence, the worker's TTL. The worker gives up on a silent
	// leader reconnectTime before the TTL expires, so that it can reach a new leader in time. However, it always waits
	// for at least minIdleTimeout.
	reconnectTime  = time.Second
	minIdleTimeout = 2 * time.Second

	// maxMessage is the maximum size of a message from the coordinator. Assignments can be large, because they contain
	// the job file and dataset manifests.
	maxMessage = 64 << 20

	// window is the gRPC flow-control window: how many bytes the coordinator may send ahead of what the worker has
	// read.
	window = 4 << 20
)

// Order is an instruction from the coordinator, which either assigns the worker to a job or releases it from one.
// Exactly one field is set.
type Order struct {
	Assignment *pb.Assignment
	Release    *pb.Release
}

// Session keeps the worker connected to the leading coordinator. It moves through these states:
//
//	         address answers           Welcome
//	seeking ----------------> greeting --------> open
//	   ^                         |                |
//	   +---- refused, no leader, timeout, stream broken
//
// It ends if a coordinator refuses the worker permanently, for example because the worker's edition (the version of its
// numerics) differs.
//
// If a refusal includes the leader's address, the session tries that address immediately, but never follows two such
// redirects in a row. Otherwise it tries the next configured address, after a backoff that doubles up to one second.
// During an election it skips the coordinators that have been silent lately. It keeps retrying a busy coordinator, with
// longer pauses.
//
// If a connected coordinator sends nothing, not even heartbeats, the session disconnects shortly before the worker
// would be declared lost.
type Session struct {
	// Coordinators lists the addresses of the coordinators.
	Coordinators []string
	Dial         []grpc.DialOption
	Timeout      time.Duration // Timeout is how long to wait for the coordinator's Welcome message.
	// Hello builds the first message of each session, and Heartbeat builds each heartbeat message.
	Hello     func() *pb.Hello
	Heartbeat func() *pb.Heartbeat
	// Progress returns the training progress since its last call, or nil if there is none. If its argument is true, it
	// must return the results of all epochs again. That is requested once at the start of each session.
	Progress  func(all bool) *pb.Progress
	Outbox    *Outbox
	Orders    chan<- Order
	Connected *atomic.Bool // Connected is set to true while a session is open.
	// Opened, if not nil, is called whenever a session opens. It gets the leader's address and the TTL, which is how
	// long a worker may be silent before it is declared lost.
	Opened func(address string, ttl time.Duration)
	// Hung, if not nil, reports whether the worker is hung. While it is, the session sends no heartbeats and does not
	// reconnect, so that the cluster continues without the worker.
	Hung func() bool
	// Finish requests a graceful shutdown. An open session then ends once the coordinator has processed all reports.
	Finish <-chan struct{}
	// Revoke, if not nil, is called whenever the leader sends certificate revocations.
	Revoke func([]*pb.Revocation)
	// Learn, if not nil, is called whenever the leader sends the addresses of the coordinators. Its result replaces the
	// Coordinators field.
	Learn func(members []string) []string
	// Checked, if not nil, receives the leader's verdict on whether this worker is reachable. CallBack, if not nil,
	// receives the leader's requests to open a tunnel. Neither may block.
	Checked  func(*pb.Reachability)
	CallBack func(*pb.Callback)
	// Remember, if not nil, receives recovery data that the leader asks this worker to store for the cluster. Recall,
	// if not nil, is called when a cluster that was restored to an earlier state may have lost jobs. The cluster then
	// asks which models of those jobs this worker still has.
	Remember func(*pb.Memo)
	Recall   func(*pb.Recall)
	// Joined is true if the worker joined with a token. It only affects the advice in log messages.
	Joined bool
	Log    *zap.Logger

	// spread is the period over which workers should spread out their reconnections after losing the leader. The leader
	// sends this value with each heartbeat.
	spread time.Duration
}

// attempt runs one session with the coordinator at the given address, until the session ends. When the coordinator
// accepts the worker, attempt calls the callback, and its first result is then true. It receives messages on a second
// goroutine, and waits for that goroutine before returning.
func (s *Session) attempt(ctx context.Context, conn *grpc.ClientConn, address string, timeout time.Duration, found func()) (welcomed bool, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	late := time.AfterFunc(timeout, func() {
		cancel(silenceError{fmt.Errorf("the coordinator did not answer this worker's request to connect within %s", timeout)})
	})
	defer late.Stop()

	stream, err := pb.NewSessionsClient(conn).Connect(ctx)
	if err != nil {
		return false, cmp.Or(context.Cause(ctx), err)
	}
	// Ignore the error: a failed Send only returns io.EOF, and Recv returns the actual cause.
	_ = stream.Send(&pb.ConnectRequest{Message: &pb.ConnectRequest_Hello{Hello: s.Hello()}})
	first, err := s.recv(stream)
	if err != nil {
		return false, cmp.Or(context.Cause(ctx), err)
	}
	welcome := first.GetWelcome()
	if welcome == nil {
		return false, errors.New("the coordinator sent an unexpected first message; it may run another version of lockstep")
	}
	late.Stop()
	s.opened(welcome, address)
	defer s.Connected.Store(false)
	found()

	heartbeat := time.Duration(welcome.HeartbeatMs) * time.Millisecond
	silence := max(time.Duration(welcome.WorkerTtlMs)*time.Millisecond-reconnectTime, 2*heartbeat, minIdleTimeout)
	received := make(chan error, 1)
	go func() {
		heard := func() {}
		err := s.receive(ctx, stream, func(listening bool) {
			heard()
			if listening {
				heard = afterSilence(silence, func() { cancel(silenceError{fmt.Errorf("the coordinator sent nothing for %s", silence)}) })
			}
		})
		cancel(err)
		received <- err
	}()
	if s.send(ctx, stream, heartbeat) {
		// The coordinator ends the stream when it has processed everything.
		late := time.AfterFunc(s.Timeout, func() {
			cancel(errors.New("the coordinator did not confirm in time that this worker has disconnected"))
		})
		defer late.Stop()
		return true, <-received
	}
	cancel(errors.New("cannot send to the coordinator, because the connection is closed"))
	return true, <-received
}

func (s *Session) opened(welcome *pb.Welcome, address string) {
	if s.Opened != nil {
		s.Opened(address, time.Duration(welcome.WorkerTtlMs)*time.Millisecond)
	}
	s.Connected.Store(true)
	s.Log.Info("session opened", zap.String("coordinator", welcome.CoordinatorId), zap.String("address", address))
}

// receive dispatches the coordinator's messages until the stream ends. It calls listen(true) before waiting for each
// message and listen(false) afterwards, so that the caller can detect a silent coordinator.
func (s *Session) receive(ctx context.Context, stream pb.Sessions_ConnectClient, listen func(bool)) error {
	for {
		listen(true)
		m, err := s.recv(stream)
		listen(false)
		if err != nil {
			return cmp.Or(context.Cause(ctx), err)
		}
		if r := m.GetReachability(); r != nil && s.Checked != nil {
			s.Checked(r)
		}
		if c := m.GetCallback(); c != nil && s.CallBack != nil {
			s.CallBack(c)
		}
		o := Order{Assignment: m.GetAssignment(), Release: m.GetRelease()}
		if o.Assignment == nil && o.Release == nil {
			continue
		}
		select {
		case s.Orders <- o:
		case <-s.Finish: // The worker is shutting down and no longer handles orders, so drop this one.
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// recv returns the coordinator's next message. It first passes any certificate revocations, coordinator addresses and
// recovery requests in the message to their callbacks.
func (s *Session) recv(stream pb.Sessions_ConnectClient) (*pb.ConnectResponse, error) {
	m, err := stream.Recv()
	if len(m.GetRevocations()) > 0 && s.Revoke != nil {
		s.Revoke(m.Revocations)
	}
	if m.GetMemo() != nil && s.Remember != nil {
		s.Remember(m.Memo)
	}
	if m.GetRecall() != nil && s.Recall != nil {
		s.Recall(m.GetRecall())
	}
	if len(m.GetCoordinators()) > 0 && s.Learn != nil {
		// Writing s.Coordinators here is not a data race, because Run does not read it while a session is open.
		s.Coordinators = s.Learn(m.Coordinators)
	}
	// A message without other content is a heartbeat.
	if err == nil && m.Message == nil && len(m.Coordinators)+len(m.Revocations) == 0 {
		s.spread = time.Duration(m.ReconnectSpreadMs) * time.Millisecond
	}
	return m, err
}

// send sends heartbeats, progress reports and queued messages until ctx ends or the stream breaks. It returns true if a
// graceful shutdown was requested (Session.Finish) and all pending messages were sent.
func (s *Session) send(ctx context.Context, stream pb.Sessions_ConnectClient, heartbeat time.Duration) (finished bool) {
	if heartbeat <= 0 {
		heartbeat = backoffMax / 2
	}
	beat, report := time.NewTicker(heartbeat), time.NewTicker(progressInterval)
	defer beat.Stop()
	defer report.Stop()
	s.Outbox.Begin()
	all := true
	for {
		var m *pb.ConnectRequest
		select {
		case <-ctx.Done():
			return false
		case <-s.Finish:
			return s.drain(stream, all) && stream.CloseSend() == nil
		case <-s.Outbox.wake:
			if !s.drain(stream, all) {
				return false
			}
			all = false
			continue
		case <-beat.C:
			m = &pb.ConnectRequest{Message: &pb.ConnectRequest_Heartbeat{Heartbeat: s.Heartbeat()}}
		case <-report.C:
			p := s.Progress(false)
			if p == nil {
				continue
			}
			m = &pb.ConnectRequest{Message: &pb.ConnectRequest_Progress{Progress: p}}
		}
		if !s.hung() && stream.Send(m) != nil {
			return false
		}
	}
}

func (s *Session) hung() bool { return s.Hung != nil && s.Hung() }

// drain sends the latest progress, and then all queued messages. Progress goes first, so that the report that a job is
// done cannot overtake the job's last steps. drain returns false if the stream is broken.
func (s *Session) drain(stream pb.Sessions_ConnectClient, all bool) bool {
	if p := s.Progress(all); p != nil {
		m := &pb.ConnectRequest{Message: &pb.ConnectRequest_Progress{Progress: p}}
		if stream.Send(m) != nil {
			return false
		}
	}
	for m := s.Outbox.Next(); m != nil; m = s.Outbox.Next() {
		if stream.Send(m) != nil {
			return false
		}
	}
	return true
}
