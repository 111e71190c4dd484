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

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/testing/simnet"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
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

// welcoming serves sessions at an address. It reports each arrival, and ends each session after a second with a heartbeat.
func welcoming(t *testing.T, port *simnet.Port, address string, spread time.Duration, arrived chan<- time.Time) *grpc.Server {
	server := grpc.NewServer(grpc.WaitForHandlers(true), grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
		arrived <- time.Now()
		_ = stream.SendMsg(&pb.ConnectResponse{Message: &pb.ConnectResponse_Welcome{Welcome: &pb.Welcome{HeartbeatMs: 500, WorkerTtlMs: 3000}}})
		_ = stream.SendMsg(&pb.ConnectResponse{ReconnectSpreadMs: spread.Milliseconds()})
		return ctxtime.Sleep(stream.Context(), time.Second)
	}))
	listener := port.Listen(address)
	go func() { _ = server.Serve(listener) }() // until Stop
	t.Cleanup(server.Stop)
	return server
}

// In a large cluster, a worker returns to its leader at once, but to the next one at a random time.
func TestWorkersSpreadTheirReturn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const workers, spread = 40, 10 * time.Second
		port, atOld, atNew := simnet.New(0).Port("lab"), make(chan time.Time, 1000), make(chan time.Time, 1000)
		old := welcoming(t, port, "lab:1", spread, atOld)
		welcoming(t, port, "lab:2", 0, atNew)
		var running sync.WaitGroup
		t.Cleanup(running.Wait)
		for range workers {
			s := newSession([]string{"lab:1", "lab:2"}, NewOutbox(), nil)
			s.Dial, _ = secure.DialOptions(secure.Config{Dialer: port})
			s.Opened = func(address string, _ time.Duration) {
				if address == "lab:2" {
					s.Hung = func() bool { return true } // so that it arrives only once
				}
			}
			running.Go(func() { _ = s.Run(t.Context()) })
		}
		if time.Sleep(1500 * time.Millisecond); len(atOld) != 2*workers || len(atNew) > 0 {
			t.Fatalf("%d sessions at the leader and %d elsewhere, want two for each worker at the leader", len(atOld), len(atNew))
		}
		old.Stop()
		time.Sleep(spread / 10)
		early := len(atNew)
		if time.Sleep(spread * 11 / 10); early > workers/2 || len(atNew) != workers {
			t.Errorf("%d of %d workers arrived in a tenth of the time, and %d in all", early, workers, len(atNew))
		}
	})
}
