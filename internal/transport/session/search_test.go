package session

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/testing/simnet"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
)

// A worker stays with a busy coordinator, and waits longer each time, but never longer than a leader expects.
func TestSessionBacksOffIfBusy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		port := simnet.New(0).Port("lab")
		calls := make(chan time.Time)
		server := grpc.NewServer(grpc.UnknownServiceHandler(func(any, grpc.ServerStream) error {
			calls <- time.Now()
			return status.Error(codes.ResourceExhausted, "too many others wait")
		}))
		var running sync.WaitGroup
		defer running.Wait()
		defer server.Stop()
		listener := port.Listen("lab:1")
		running.Go(func() { _ = server.Serve(listener) })
		s := newSession([]string{"lab:1", "lab:2"}, NewOutbox(), nil)
		s.Dial, _ = secure.DialOptions(secure.Config{Dialer: port})
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		running.Go(func() { _ = s.Run(ctx) })
		last := <-calls
		for _, limit := range []time.Duration{time.Second, 2 * time.Second, MaxBusyBackoff, MaxBusyBackoff} {
			now := <-calls
			if pause := now.Sub(last); pause < limit/2 || pause >= limit {
				t.Errorf("a pause of %s, want %s to %s", pause, limit/2, limit)
			}
			last = now
		}
	})
}

func TestBackoffHasJitter(t *testing.T) {
	seen := map[time.Duration]bool{}
	for range 100 {
		seen[(&backoff{first: backoffMin, limit: backoffMax}).next()] = true
	}
	if len(seen) < 50 {
		t.Errorf("100 workers have only %d different pauses", len(seen))
	}
}
