package session

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/transport/session/sessiontest"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func newSession(coordinators []string, out *Outbox, orders chan Order) *Session {
	return &Session{
		Coordinators: coordinators, Dial: sessiontest.Plain(), Timeout: time.Minute,
		Hello:     func() *pb.Hello { return &pb.Hello{WorkerId: "w1"} },
		Heartbeat: func() *pb.Heartbeat { return &pb.Heartbeat{} },
		Progress:  func(again bool) *pb.Progress { return nil },
		Outbox:    out, Orders: orders, Connected: &atomic.Bool{}, Log: zap.NewNop(),
	}
}

func TestSessionFollowsTheLeader(t *testing.T) {
	orders := make(chan Order)
	lead := sessiontest.Start(t, func(_ int, hello *pb.Hello, stream pb.Sessions_ConnectServer) error {
		if hello.GetWorkerId() != "w1" {
			return status.Errorf(codes.InvalidArgument, "hello %v", hello)
		}
		if err := stream.Send(&pb.ConnectResponse{Message: &pb.ConnectResponse_Release{Release: &pb.Release{JobId: "j"}}}); err != nil {
			return err
		}
		<-stream.Context().Done()
		return nil
	})
	follow := sessiontest.Start(t, nil)
	follow.Leader = lead.Address
	sessiontest.Background(t, newSession([]string{follow.Address}, NewOutbox(), orders).Run)
	if got := sessiontest.Within(t, "order", orders); got.Release.GetJobId() != "j" {
		t.Errorf("order %v, want the release of j", got)
	}
	if n := follow.Count(); n != 1 {
		t.Errorf("the follower was asked %d times, want once", n)
	}
}

// Two coordinators that name each other must not be called in a circle.
func TestSessionDoesNotSpin(t *testing.T) {
	a, b := sessiontest.Start(t, nil), sessiontest.Start(t, nil)
	a.Leader, b.Leader = b.Address, a.Address
	began := time.Now()
	sessiontest.Background(t, newSession([]string{a.Address, b.Address}, NewOutbox(), nil).Run)
	waitFor(t, "8 calls", func() bool { return a.Count()+b.Count() >= 8 })
	// After each pair of calls there is a pause, of at least 25 ms at first, and then of twice as much.
	if took := time.Since(began); took < 175*time.Millisecond {
		t.Errorf("8 calls within %s", took)
	}
}

// waitFor waits until a condition holds.
func waitFor(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for began := time.Now(); !ok(); time.Sleep(time.Millisecond) {
		if time.Since(began) > 30*time.Second {
			t.Fatalf("no %s within 30 s", what)
		}
	}
}

// The worker logs why it has no session, but each reason only once.
func TestSessionLogsWhyThereIsNone(t *testing.T) {
	s := newSession([]string{"127.0.0.1:7400"}, NewOutbox(), nil)
	var calls atomic.Int32
	s.Dial = append(s.Dial, grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) {
		return nil, fmt.Errorf("connection refused at second %d", calls.Add(1)) // as of an expired certificate
	}))
	core, logged := observer.New(zap.InfoLevel)
	s.Log = zap.New(core)
	sessiontest.Background(t, s.Run)
	waitFor(t, "third call", func() bool { return calls.Load() >= 3 })
	all := logged.FilterMessage("cannot connect to the cluster; will keep trying").All()
	if len(all) != 1 || !strings.Contains(fmt.Sprint(all[0].ContextMap()), "refused") || logged.Len() != 1 {
		t.Errorf("logged %v, want the reason once", logged.All())
	}
}

// If a coordinator refuses a worker for good, the worker returns the reason.
func TestSessionEndsIfRefused(t *testing.T) {
	f := sessiontest.Start(t, nil)
	f.Refusal = status.Error(codes.FailedPrecondition, "worker w1 has edition 2")
	done := make(chan error, 1)
	go func() { done <- newSession([]string{f.Address}, NewOutbox(), nil).Run(t.Context()) }()
	err := sessiontest.Within(t, "end of the session", done)
	if want := "coordinator at " + f.Address + ": worker w1 has edition 2"; err == nil || err.Error() != want || f.Count() != 1 {
		t.Errorf("%v after %d calls, want %s after one", err, f.Count(), want)
	}
}

// The worker keeps trying if the reason may pass, such as an id in use or an election.
func TestSessionOutlivesOtherRefusals(t *testing.T) {
	for _, refusal := range []error{status.Error(codes.AlreadyExists, "in use"), status.Error(codes.Unavailable, "no leader")} {
		f := sessiontest.Start(t, nil)
		f.Refusal = refusal
		sessiontest.Background(t, newSession([]string{f.Address}, NewOutbox(), nil).Run)
		waitFor(t, "second call after "+refusal.Error(), func() bool { return f.Count() >= 2 })
	}
}

// The next session repeats facts but not notes, and both sessions have heartbeats.
func TestSessionRepeatsFacts(t *testing.T) {
	heard := make(chan []string)
	f := sessiontest.Start(t, func(n int, _ *pb.Hello, stream pb.Sessions_ConnectServer) error {
		var said []string
		for {
			m, err := stream.Recv()
			if err != nil {
				return err
			}
			switch m := m.Message.(type) {
			case *pb.ConnectRequest_Note:
				said = append(said, "note "+m.Note.Message)
			case *pb.ConnectRequest_JobDone:
				said = append(said, "done "+m.JobDone.JobId)
			case *pb.ConnectRequest_Heartbeat:
				select {
				case heard <- said:
				case <-stream.Context().Done():
				}
				return errors.New("the coordinator fails")
			}
		}
	})
	out := NewOutbox()
	out.Note(note("hello"))
	out.Fact("j", "done", doneFact("old"))
	out.Fact("j", "done", doneFact("j"))
	sessiontest.Background(t, newSession([]string{f.Address}, out, nil).Run)
	if diff := cmp.Diff([]string{"note hello", "done j"}, sessiontest.Within(t, "first session", heard)); diff != "" {
		t.Errorf("first session (-want +got):\n%s", diff)
	}
	if diff := cmp.Diff([]string{"done j"}, sessiontest.Within(t, "second session", heard)); diff != "" {
		t.Errorf("second session (-want +got):\n%s", diff)
	}
}

// A fact that holds for one session is not sent in the next one, whether or not it was sent in its own.
func TestSessionFactsExpire(t *testing.T) {
	out := NewOutbox()
	out.Begin()
	out.SessionFact("j", "first", note("sent"))
	if got := out.Next().GetNote().GetMessage(); got != "sent" {
		t.Errorf("the first session sends %q, want its fact", got)
	}
	out.SessionFact("j", "second", note("not sent"))
	out.Fact("j", "third", note("lasting"))

	out.Begin()
	if first, second := out.Next(), out.Next(); first.GetNote().GetMessage() != "lasting" || second != nil {
		t.Errorf("the next session sends %v and %v, want only the lasting fact", first, second)
	}
}

func note(text string) *pb.ConnectRequest {
	return &pb.ConnectRequest{Message: &pb.ConnectRequest_Note{Note: &pb.Note{JobId: "j", Message: text}}}
}

func doneFact(job string) *pb.ConnectRequest {
	return &pb.ConnectRequest{Message: &pb.ConnectRequest_JobDone{JobDone: &pb.JobDone{JobId: job}}}
}

// A session ends if the coordinator accepts the connection but sends no welcome.
func TestSessionNeedsAWelcome(t *testing.T) {
	s := newSession(nil, NewOutbox(), nil)
	s.Timeout = 50 * time.Millisecond
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	silent := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
		<-stream.Context().Done()
		return nil
	}))
	go silent.Serve(l)
	defer silent.Stop()
	welcomed, err := s.attemptWhileBusy(t.Context(), l.Addr().String(), conns{}, s.Timeout)
	if welcomed || err == nil || !strings.Contains(err.Error(), "connect within 50ms") {
		t.Errorf("welcomed %v, error %v; want none and the timeout", welcomed, err)
	}
}

func TestOutboxIsBounded(t *testing.T) {
	out := NewOutbox()
	out.Fact("j", "saved", doneFact("saved"))
	for range outboxNotes + 10 {
		out.Note(note("x"))
	}
	if n := len(out.entries); n != outboxNotes+1 {
		t.Errorf("%d entries, want %d notes and the fact", n, outboxNotes)
	}
	out.Begin()
	if got := out.Next(); got.GetJobDone().GetJobId() != "saved" {
		t.Errorf("first message: %v, want the fact, which came first", got)
	}
	out.Fact("j", "done", doneFact("done"))
	out.Forget("j", "done")
	out.Forget("other")
	for range outboxNotes {
		if got := out.Next(); got.GetNote() == nil {
			t.Fatalf("next: %v, want a note", got)
		}
	}
	if got := out.Next(); got != nil {
		t.Errorf("left over: %v", got)
	}
	out.Begin()
	if got := out.Next(); got.GetJobDone().GetJobId() != "saved" {
		t.Errorf("in the next session: %v, want the fact again", got)
	}
	out.Forget("j")
	out.Begin()
	if got := out.Next(); got != nil || out.notes != 0 {
		t.Errorf("after forgetting: %v, %d notes", got, out.notes)
	}
}

// A session that finishes ends after the coordinator has received all reports, even if an order waits
// for a worker that takes no more.
func TestSessionFinishes(t *testing.T) {
	heard := make(chan int, 1)
	f := sessiontest.Start(t, func(_ int, _ *pb.Hello, stream pb.Sessions_ConnectServer) error {
		if err := stream.Send(&pb.ConnectResponse{Message: &pb.ConnectResponse_Release{Release: &pb.Release{JobId: "j"}}}); err != nil {
			return err
		}
		notes := 0
		for {
			m, err := stream.Recv()
			if err != nil {
				heard <- notes
				return nil
			}
			if m.GetNote() != nil {
				notes++
				time.Sleep(time.Millisecond) // a slow coordinator
			}
		}
	})
	out, finish := NewOutbox(), make(chan struct{})
	s := newSession([]string{f.Address}, out, make(chan Order))
	s.Finish = finish
	done := make(chan error, 1)
	go func() { done <- s.Run(t.Context()) }()
	waitFor(t, "session", s.Connected.Load)
	for range 100 {
		out.Note(&pb.ConnectRequest{Message: &pb.ConnectRequest_Note{Note: &pb.Note{JobId: "j"}}})
	}
	close(finish)
	if err := sessiontest.Within(t, "end of the session", done); err != nil { // gives up before s.Timeout
		t.Errorf("ended with %v", err)
	}
	if n := sessiontest.Within(t, "end of the stream", heard); n != 100 {
		t.Errorf("the coordinator received %d reports of 100", n)
	}
}

func TestRemedies(t *testing.T) {
	for want, err := range map[string]error{
		"lockstep join NEW:PORT": status.Error(codes.Unavailable, "connection refused"),
		"lockstep leave worker":  status.Error(codes.AlreadyExists, "worker id is in use"),
		"revoked":                status.Error(codes.Unavailable, "remote error: tls: bad certificate"),
	} {
		if got := (&Session{Joined: true}).remedy(err); !strings.Contains(got, want) || new(Session).remedy(err) != "" {
			t.Errorf("%v: %q, want %q only for a worker that has joined", err, got, want)
		}
	}
}
