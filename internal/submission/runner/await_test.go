package runner

import (
	"context"
	"net"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/connection/connect"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// endlessJob is a coordinator whose job runs until it is cancelled.
type endlessJob struct {
	pb.UnimplementedJobsServer
	replaced bool // which only Cancel tells
	cancels  chan *pb.CancelRequest
}

func (*endlessJob) Nodes(context.Context, *pb.NodesRequest) (*pb.NodesResponse, error) {
	return &pb.NodesResponse{}, nil
}

func (*endlessJob) Submit(context.Context, *pb.SubmitRequest) (*pb.SubmitResponse, error) {
	return &pb.SubmitResponse{JobId: "a-1", Lease: 7}, nil
}

func (*endlessJob) Watch(_ *pb.WatchRequest, stream pb.Jobs_WatchServer) error {
	err := stream.Send(&pb.WatchResponse{Job: &pb.Job{Id: "a-1"}})
	<-stream.Context().Done()
	return err
}

func (e *endlessJob) Cancel(_ context.Context, r *pb.CancelRequest) (*pb.CancelResponse, error) {
	if e.replaced && r.Lease == 7 {
		s, _ := status.New(codes.FailedPrecondition, "reworded").WithDetails(&pb.Replaced{})
		return nil, s.Err()
	}
	e.cancels <- r
	return &pb.CancelResponse{}, nil
}

func TestOnlyAUserCancels(t *testing.T) {
	const byUser, byClient = pb.CancelRequest_CAUSE_INTERRUPTED, pb.CancelRequest_CAUSE_CLIENT_FAILED
	for name, c := range map[string]struct {
		cause    error
		attach   Attach
		replaced bool
		want     pb.CancelRequest_Cause // 0 if the job goes on
		says     string
	}{
		"Ctrl-C":               {attach: AttachCancelled, want: byUser, says: "the same call continues"},
		"Ctrl-C when replaced": {attach: AttachCancelled, replaced: true, says: "not cancelled"},
		"an exception":         {cause: ErrScriptFailed, attach: AttachCancelled, want: byClient},
		"a closed terminal":    {cause: ErrDetached, attach: AttachCancelled, says: "the same call attaches"},
		"no attach key":        {cause: ErrDetached, says: "lockstep download a-1"},
		"a fresh job":          {cause: ErrDetached, attach: AttachFresh, says: "without fresh=True attaches"},
	} {
		t.Run(name, func(t *testing.T) {
			listener, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			server, coordinator := grpc.NewServer(), &endlessJob{replaced: c.replaced, cancels: make(chan *pb.CancelRequest, 1)}
			pb.RegisterJobsServer(server, coordinator)
			go func() { _ = server.Serve(listener) }() // until Stop
			defer server.Stop()

			var said strings.Builder
			on := Target{Remote: true, Session: connect.Session{Coordinators: []string{listener.Addr().String()}}, Attach: c.attach, Log: &said}
			ctx, end := context.WithCancelCause(t.Context())
			defer end(nil)
			err = on.With(ctx, func(ctx context.Context, conn *Conn) error {
				if _, err := conn.Submit(ctx, &pb.SubmitRequest{WantsLease: true}); err != nil {
					return err
				}
				_, err := conn.Await(ctx, "a-1", func(*pb.Job, []*pb.StepPoint) { end(c.cause) })
				return err
			})

			close(coordinator.cancels)
			if r, cancelled := <-coordinator.cancels; cancelled != (c.want != 0) || r.GetCause() != c.want || !strings.Contains(said.String(), c.says) {
				t.Errorf("sent %v, and said %q: %v", r, &said, err)
			}
		})
	}
}
