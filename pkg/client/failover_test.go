package client

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

func TestPartitionedCoordinatorsDoNotBlock(t *testing.T) {
	hang := grpc.UnaryInterceptor(func(ctx context.Context, _ any, _ *grpc.UnaryServerInfo, _ grpc.UnaryHandler) (any, error) {
		<-ctx.Done()
		return nil, notLeading()
	})
	for healthy := range 3 {
		addresses := slices.Insert([]string{serve(t, nil, hang), serve(t, nil, hang)}, healthy, serve(t, &script{}))
		c, err := New(Config{Coordinators: addresses, Patience: time.Nanosecond})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := c.Job(testContext(t), "a-1"); err != nil {
			t.Errorf("healthy coordinator at index %d: %v", healthy, err)
		}
		c.Close()
	}
}

// The coordinator of the previous call may use up the patience before it fails.
func TestOthersAreTriedAfterThePatience(t *testing.T) {
	c, _ := cluster(t, nil, notLeading())
	c.patience = time.Nanosecond
	for range 2 {
		if _, err := c.Job(testContext(t), "a-1"); err != nil {
			t.Fatal(err)
		}
	}
}

func TestAnotherClusterIsReported(t *testing.T) {
	const want = "another cluster answers: ask for a token"
	var addresses []string
	for _, answer := range []string{want, "down"} {
		addresses = append(addresses, serve(t, nil, grpc.UnaryInterceptor(func(context.Context, any, *grpc.UnaryServerInfo, grpc.UnaryHandler) (any, error) {
			return nil, status.Error(codes.Unavailable, answer)
		})))
	}
	c, err := New(Config{Coordinators: addresses, Patience: time.Nanosecond})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.Job(testContext(t), "a-1"); err == nil || !strings.Contains(err.Error(), want) {
		t.Error(err)
	}
}
