// Package sessiontest provides a fake coordinator for tests of workers. The fake listens on loopback, serves sessions
// and accepts files. It can refuse workers or redirect them to another coordinator, and it stops when the test ends.
package sessiontest

import (
	"context"
	"errors"
	"net"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Coordinator is a fake coordinator that serves worker sessions on loopback. After welcoming a worker, it hands the
// stream to the function that the test passed to Start.
type Coordinator struct {
	pb.UnimplementedSessionsServer
	Address string
	server  *grpc.Server

	mu       sync.Mutex // mu guards the fields below.
	Leader   string     // Leader is the address to which workers are redirected. It is empty if this coordinator is the leader.
	Refusal  error      // Refusal, if not nil, is returned in response to a worker's Hello instead of a Welcome.
	sessions int
	serve    func(n int, hello *pb.Hello, stream pb.Sessions_ConnectServer) error
}

// Start starts a fake coordinator, which stops when the test ends.
func Start(t *testing.T, serve func(n int, hello *pb.Hello, stream pb.Sessions_ConnectServer) error) *Coordinator {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	f := &Coordinator{Address: listener.Addr().String(), server: grpc.NewServer(), serve: serve}
	pb.RegisterSessionsServer(f.server, f)
	store, err := blobstore.NewStore(t.TempDir(), 0, nil)
	if err != nil {
		t.Fatal(err)
	}
	pb.RegisterFilesServer(f.server, &blobstore.Server{Store: store, Accepts: true})
	pb.RegisterStorageServer(f.server, storage{store: store})
	served := make(chan error, 1)
	go func() { served <- f.server.Serve(listener) }()
	t.Cleanup(func() {
		f.server.Stop()
		if err := <-served; err != nil {
			t.Error(err)
		}
	})
	return f
}

// Connect serves a session.
func (f *Coordinator) Connect(stream pb.Sessions_ConnectServer) error {
	f.mu.Lock()
	n, leader, refusal := f.sessions, f.Leader, f.Refusal
	f.sessions++
	f.mu.Unlock()
	if leader != "" {
		s, err := status.New(codes.FailedPrecondition, "not the leader").WithDetails(&pb.NotLeader{LeaderAddress: leader})
		return errors.Join(err, s.Err())
	}
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	if refusal != nil {
		return refusal
	}
	if err := stream.Send(&pb.ConnectResponse{Message: &pb.ConnectResponse_Welcome{Welcome: &pb.Welcome{CoordinatorId: "c", HeartbeatMs: 20}}}); err != nil {
		return err
	}
	return f.serve(n, first.GetHello(), stream)
}

// Count returns the number of calls of Connect.
func (f *Coordinator) Count() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.sessions
}

// Plain returns the gRPC dial options for a connection without TLS.
func Plain() []grpc.DialOption {
	return []grpc.DialOption{grpc.WithTransportCredentials(insecure.NewCredentials())}
}

// Within returns the next value from c, or fails the test after 30 s.
func Within[T any](t *testing.T, what string, c <-chan T) T {
	t.Helper()
	select {
	case v := <-c:
		return v
	case <-time.After(30 * time.Second):
		t.Fatalf("%s: nothing for 30 s", what)
		panic("unreachable")
	}
}

// Background runs f on a goroutine and stops it when the test ends.
func Background(t *testing.T, f func(ctx context.Context) error) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- f(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := Within(t, "end of the background function", done); err != nil && !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
	})
}

type storage struct {
	pb.UnimplementedStorageServer
	store *blobstore.Store
}

// Commit succeeds if the file has been uploaded to the fake coordinator.
func (s storage) Commit(_ context.Context, r *pb.CommitRequest) (*pb.CommitResponse, error) {
	if !s.store.HasFile(blobstore.FileOf(r.File)) {
		return nil, blobstore.ErrAbsent
	}
	return &pb.CommitResponse{}, nil
}
