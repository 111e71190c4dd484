package runner

import (
	"context"
	"io"
	"net"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/lockstep-ml/lockstep/internal/connection/connect"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// succeededJob is a coordinator whose job has a result. It answers no poll.
type succeededJob struct {
	endlessJob
	pb.UnimplementedSupervisionServer
	polls chan *pb.PollEpochRequest
}

func (*succeededJob) Watch(_ *pb.WatchRequest, stream pb.Jobs_WatchServer) error {
	return stream.Send(&pb.WatchResponse{Job: &pb.Job{Id: "a-1", State: pb.JobState_JOB_STATE_SUCCEEDED}})
}

func (s *succeededJob) Poll(ctx context.Context, r *pb.PollEpochRequest) (*pb.PollEpochResponse, error) {
	s.polls <- r
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestResultIsHeldUntilTheCallReturns(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server, coordinator := grpc.NewServer(), &succeededJob{polls: make(chan *pb.PollEpochRequest, 1)}
	pb.RegisterJobsServer(server, coordinator)
	pb.RegisterSupervisionServer(server, coordinator)
	go func() { _ = server.Serve(listener) }() // until Stop
	defer server.Stop()

	var poll *pb.PollEpochRequest
	on := Target{Remote: true, Session: connect.Session{Coordinators: []string{listener.Addr().String()}}, Attach: AttachUnfinished, Log: io.Discard}
	err = on.With(t.Context(), func(ctx context.Context, c *Conn) error {
		if _, err := c.Submit(ctx, &pb.SubmitRequest{WantsLease: true}); err != nil {
			return err
		}
		_, err := c.Await(ctx, "a-1")
		select {
		case poll = <-coordinator.polls:
		case <-time.After(time.Minute):
		}
		return err
	})
	if err != nil || poll.GetLease() != 7 || !poll.GetBusy() {
		t.Errorf("polled %v: %v", poll, err)
	}
}
