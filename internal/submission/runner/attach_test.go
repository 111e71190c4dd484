package runner

import (
	"context"
	"errors"
	"io"
	"math"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/connection/connect"
	"github.com/lockstep-ml/lockstep/internal/connection/launchenv"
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

// preparingCoordinator interrupts its client during a submission, and then refuses to withdraw the job.
type preparingCoordinator struct {
	pb.UnimplementedJobsServer
	interrupt context.CancelCauseFunc
}

func (*preparingCoordinator) Nodes(context.Context, *pb.NodesRequest) (*pb.NodesResponse, error) {
	return &pb.NodesResponse{}, nil
}

func (p *preparingCoordinator) Submit(ctx context.Context, _ *pb.SubmitRequest) (*pb.SubmitResponse, error) {
	p.interrupt(ErrDetached)
	<-ctx.Done()
	return nil, ctx.Err()
}

type keepingJobs struct{ pb.UnimplementedPendingServer }

func (keepingJobs) Withdraw(context.Context, *pb.WithdrawRequest) (*pb.WithdrawResponse, error) {
	return &pb.WithdrawResponse{JobId: "a-1"}, nil
}

func TestInterruptedSubmissionKeepsRunningOnlyOutsideALaunch(t *testing.T) {
	for _, launch := range []*launchenv.Cluster{nil, {Workers: 1}} {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		ctx, interrupt := context.WithCancelCause(t.Context())
		defer interrupt(nil)
		server := grpc.NewServer()
		pb.RegisterJobsServer(server, &preparingCoordinator{interrupt: interrupt})
		pb.RegisterPendingServer(server, keepingJobs{})
		go func() { _ = server.Serve(listener) }() // until Stop
		defer server.Stop()

		var spec job.Spec
		spec.Data.Name = "points"
		var log strings.Builder
		on := Target{Remote: true, Session: connect.Session{Coordinators: []string{listener.Addr().String()}}, Launch: launch, Log: &log}
		err = on.With(ctx, func(ctx context.Context, conn *Conn) error {
			_, err := conn.submitAnnounced(ctx, &spec, &pb.SubmitRequest{Detach: true})
			return err
		})
		if !errors.Is(err, context.Canceled) {
			t.Errorf("the error is %v, want a cancellation", err)
		}
		if outside := launch == nil; strings.Contains(log.String(), "a-1 keeps running") != outside {
			t.Errorf("outside a launch: %t, the messages are %q", outside, log.String())
		}
	}
}
