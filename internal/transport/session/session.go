// Package session keeps a worker connected to the leading coordinator: it sends heartbeats, progress
// and reports, and receives orders.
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

	// A session ends when the coordinator has been silent for reconnectTime less than a worker may be, so that
	// the worker finds a new leader before that one counts it as lost; but not before minIdleTimeout.
	reconnectTime  = time.Second
	minIdleTimeout = 2 * time.Second

	// maxMessage is the maximum size of an assignment, which has the job file and manifests.
	maxMessage = 64 << 20

	// window is the number of bytes that the coordinator may send before the worker has read them.
	window = 4 << 20
)

// Order is an order of the coordinator. Exactly one field is set.
type Order struct {
	Assignment *pb.Assignment
	Release    *pb.Release
}

// Session keeps the worker connected to the leading coordinator. It moves through
//
//	         address answers           Welcome
//	seeking ----------------> greeting --------> open
//	   ^                         |                |
//	   +---- refused, no leader, timeout, stream broken
//
// It ends if a coordinator refuses the worker for good, for example because its edition
// differs.
//
// If a refusal names the leader, the session tries that address at once, but not twice in a
// row. Otherwise it tries the next configured address, after a pause that doubles up to a
// second. It stays with a coordinator that is busy, and pauses longer. If a connected coordinator
// sends nothing, not even heartbeats, the session leaves it shortly before the time for which a worker may be silent.
type Session struct {
	// Coordinators lists their addresses.
	Coordinators []string
	Dial         []grpc.DialOption
	Timeout      time.Duration // how long to wait for Welcome
	// Hello and Heartbeat return the next such message.
	Hello     func() *pb.Hello
	Heartbeat func() *pb.Heartbeat
	// Progress returns what happened since its last call, or nil if nothing did. The first call
	// of a session sets all, to get the results of all epochs again.
	Progress  func(all bool) *pb.Progress
	Outbox    *Outbox
	Orders    chan<- Order
	Connected *atomic.Bool // whether the session is open
	// Opened, if not nil, is called whenever a session opens, with the address of the leader and the time
	// for which a worker may be silent.
	Opened func(address string, ttl time.Duration)
	// Hung, if not nil, reports whether the worker's work hangs. Meanwhile the session sends no heartbeats,
	// and does not reconnect, so that the cluster goes on without the worker.
	Hung func() bool
	// Finish ends the session, if one is open, after the coordinator has processed all reports.
	Finish <-chan struct{}
	// Revoke, if not nil, is called with the revocations of certificates whenever the leader sends them.
	Revoke func([]*pb.Revocation)
	// Learn, if not nil, is called whenever the leader names the coordinators. Its result replaces Coordinators.
	Learn func(members []string) []string
	// Checked and CallBack, if not nil, are called with these messages of the leader. They must not block.
	Checked  func(*pb.Reachability)
	CallBack func(*pb.Callback)
	// Remember and Recall, if not nil, are called with these.
	Remember func(*pb.Memo)
	Recall   func(*pb.Recall)
	// Joined says that the worker has joined with a token, which changes the remedies in the log.
	Joined bool
	Log    *zap.Logger

	spread time.Duration // as the leader last said; see pb.ConnectResponse
}

// attempt runs one session with the coordinator at address until it ends. It reports whether the
// coordinator welcomed this worker, and calls found when it does. A second goroutine receives; attempt waits for it.
func (s *Session) attempt(ctx context.Context, conn *grpc.ClientConn, address string, timeout time.Duration, found func()) (welcomed bool, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	late := time.AfterFunc(timeout, func() { cancel(fmt.Errorf("no welcome within %s", timeout)) })
	defer late.Stop()

	stream, err := pb.NewSessionsClient(conn).Connect(ctx)
	if err != nil {
		return false, cmp.Or(context.Cause(ctx), err)
	}
	// An error of Send is io.EOF; the stream's own error comes from Recv.
	_ = stream.Send(&pb.ConnectRequest{Message: &pb.ConnectRequest_Hello{Hello: s.Hello()}})
	first, err := s.recv(stream)
	if err != nil {
		return false, cmp.Or(context.Cause(ctx), err)
	}
	welcome := first.GetWelcome()
	if welcome == nil {
		return false, errors.New("the coordinator's first message is not a welcome; it may be of another version")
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
			if heard(); listening {
				heard = afterSilence(silence, func() { cancel(fmt.Errorf("the coordinator sent nothing for %s", silence)) })
			}
		})
		cancel(err)
		received <- err
	}()
	if s.send(ctx, stream, heartbeat) {
		// The coordinator ends the stream when it has processed everything.
		late := time.AfterFunc(s.Timeout, func() { cancel(errors.New("the coordinator does not end the session")) })
		defer late.Stop()
		return true, <-received
	}
	cancel(errors.New("the stream takes no more messages"))
	return true, <-received
}

func (s *Session) opened(welcome *pb.Welcome, address string) {
	if s.Opened != nil {
		s.Opened(address, time.Duration(welcome.WorkerTtlMs)*time.Millisecond)
	}
	s.Connected.Store(true)
	s.Log.Info("session opened", zap.String("coordinator", welcome.CoordinatorId), zap.String("address", address))
}

// receive passes on orders until the stream ends. It calls listen before and after it waits
// for a message.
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
		case <-s.Finish: // nobody carries out orders any more
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// recv returns the next message, after it has passed on revocations, coordinators, memos and recalls.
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
		s.Coordinators = s.Learn(m.Coordinators) // Run does not read them during an attempt
	}
	if err == nil && m.Message == nil && len(m.Coordinators)+len(m.Revocations) == 0 { // a heartbeat
		s.spread = time.Duration(m.ReconnectSpreadMs) * time.Millisecond
	}
	return m, err
}

// send sends heartbeats, progress and the outbox until ctx ends or the stream breaks. It returns true
// if it sent everything because the session should finish.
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

// drain sends the progress, and then everything in the outbox: the message that a job is done
// must not overtake its last steps. It returns false if the stream is broken.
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
