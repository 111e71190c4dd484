package training

import (
	"context"
	"net"
	"testing"

	"google.golang.org/grpc"

	"github.com/lockstep-ml/lockstep/internal/app/runner"
	"github.com/lockstep-ml/lockstep/pkg/client"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// The server has no services, so supervising fails.
func TestFailedSupervisionInterruptsFirst(t *testing.T) {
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
	interrupt, drain := context.WithCancel(t.Context())
	defer drain()
	_, err = new(Supervisor).beside(t.Context(), &runner.Conn{Client: c}, "job", drain, func(ctx context.Context) (*pb.Job, error) {
		if <-ctx.Done(); interrupt.Err() == nil {
			t.Error("the workers would not be drained")
		}
		return nil, nil
	})
	if err == nil {
		t.Error("the failure is not reported")
	}
}
