package webbackend

import (
	"context"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/cluster"
)

// A coordinator whose copy of the state lacks a job may only be behind the leader.
func TestOnlyTheLeaderKnowsThatAJobWasDeleted(t *testing.T) {
	for code, want := range map[codes.Code]bool{codes.OK: false, codes.Unavailable: false, codes.NotFound: true} {
		leader := func(context.Context, string, any, any, *grpc.ClientConn, grpc.UnaryInvoker, ...grpc.CallOption) error {
			return status.Error(code, "the answer of a simulated leader")
		}
		conn, err := grpc.NewClient("passthrough:///unused", grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithUnaryInterceptor(leader))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()

		b := Backend{
			DialSelf: func() (*grpc.ClientConn, error) { return conn, nil },
			Job:      func(string) (*cluster.Job, error) { return nil, cluster.ErrNotFound },
		}
		if got := b.Deleted(t.Context(), "a"); got != want {
			t.Errorf("if the leader answers %v, Deleted returns %t, want %t", code, got, want)
		}
	}
}
