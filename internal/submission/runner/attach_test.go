package runner

import (
	"context"
	"errors"
	"io"
	"math"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/connection/connect"
	"github.com/lockstep-ml/lockstep/pkg/client"
	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// failingCoordinator is unavailable from the first Submit on, until it has refused some calls.
type failingCoordinator struct {
	pb.UnimplementedJobsServer
	submitted atomic.Bool
	refusals  atomic.Int32 // still to come
}

func (f *failingCoordinator) Nodes(context.Context, *pb.NodesRequest) (*pb.NodesResponse, error) {
	if f.submitted.Load() && f.refusals.Add(-1) >= 0 {
		return nil, status.Error(codes.Unavailable, "no leader")
	}
	return &pb.NodesResponse{}, nil
}

func (f *failingCoordinator) Submit(context.Context, *pb.SubmitRequest) (*pb.SubmitResponse, error) {
	f.submitted.Store(true)
	if f.refusals.Add(-1) >= 0 {
		return nil, status.Error(codes.Unavailable, "no leader")
	}
	return &pb.SubmitResponse{JobId: "a-1"}, nil
}

func TestOutageWhileSubmitting(t *testing.T) {
	for name, c := range map[string]struct {
		attach   Attach
		limit    time.Duration
		refusals int32
		want     error
	}{
		"the cluster returns": {AttachCancelled, -1, 5, nil},
		"the limit ends":      {AttachUnfinished, 50 * time.Millisecond, math.MaxInt32, client.ErrUnreachable},
		"only a patience":     {AttachUnfinished, 0, 5, client.ErrUnreachable},
		"no attaching":        {AttachNever, -1, 5, nil},
	} {
		t.Run(name, func(t *testing.T) {
			listener, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			server, coordinator := grpc.NewServer(), &failingCoordinator{}
			coordinator.refusals.Store(c.refusals)
			pb.RegisterJobsServer(server, coordinator)
			go func() { _ = server.Serve(listener) }() // until Stop
			defer server.Stop()

			var spec job.Spec
			spec.Data.Name = "points"
			session := connect.Session{Coordinators: []string{listener.Addr().String()}, Patience: time.Millisecond, ReconnectTimeout: c.limit}
			on := Target{Remote: true, Session: session, Attach: c.attach, Log: io.Discard}

			err = on.With(t.Context(), func(ctx context.Context, conn *Conn) error {
				_, err := conn.Queue(ctx, &spec, &pb.SubmitRequest{})
				return err
			})
			if !errors.Is(err, c.want) {
				t.Errorf("got %v, want %v", err, c.want)
			}
		})
	}
}
