package training

import (
	"context"
	"errors"
	"net"
	"testing"

	"google.golang.org/grpc"

	"github.com/lockstep-ml/lockstep/internal/submission/runner"
	"github.com/lockstep-ml/lockstep/pkg/client"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// The server has no services, so supervising fails.
func TestFailedSupervisionNamesItsCause(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer()
	go func() { _ = server.Serve(listener) }() // until Stop
	defer server.Stop()
	c, err := client.New(client.Config{Coordinators: []string{listener.Addr().String()}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	_, err = new(Supervisor).beside(t.Context(), &runner.Conn{Client: c}, &pb.SubmitResponse{JobId: "job"}, func(ctx context.Context) (*pb.Job, error) {
		if <-ctx.Done(); !errors.Is(context.Cause(ctx), errCallback) {
			t.Error("the workers would not be drained")
		}
		return nil, nil
	})
	if err == nil {
		t.Error("the failure is not reported")
	}
}
