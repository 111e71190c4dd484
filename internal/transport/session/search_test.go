package session

import (
	"context"
	"sync"
	"sync/atomic"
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

// coordinatorAt serves sessions at an address. It refuses a worker with the error that refusal returns. If that is nil,
// it welcomes the worker, and sends heartbeats until the session ends or refusal returns an error.
func coordinatorAt(t *testing.T, port *simnet.Port, address string, refusal func() error) {
	server := grpc.NewServer(grpc.WaitForHandlers(true), grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
		if err := refusal(); err != nil {
			return err
		}
		_ = stream.SendMsg(&pb.ConnectResponse{Message: &pb.ConnectResponse_Welcome{Welcome: &pb.Welcome{HeartbeatMs: 500, WorkerTtlMs: 3000}}})
		for ctxtime.Sleep(stream.Context(), 500*time.Millisecond) == nil {
			if err := refusal(); err != nil {
				return err
			}
			_ = stream.SendMsg(&pb.ConnectResponse{})
		}
		return nil
	}))
	listener := port.Listen(address)
	go func() { _ = server.Serve(listener) }() // until Stop
	t.Cleanup(server.Stop)
}

// redirect returns the error of a coordinator that does not lead. The leader's address is empty if it knows of none.
func redirect(leader string) error {
	refusal, _ := status.New(codes.FailedPrecondition, "does not lead").WithDetails(&pb.NotLeader{LeaderAddress: leader})
	return refusal.Err()
}

// startWorker runs the session of a worker on the host "worker" until the test ends.
func startWorker(t *testing.T, net *simnet.Network, coordinators ...string) *Session {
	s := newSession(coordinators, NewOutbox(), nil)
	s.Timeout = 3 * time.Second
	s.Dial, _ = secure.DialOptions(secure.Config{Dialer: net.Port("worker")})

	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() { _ = s.Run(t.Context()) })
	return s
}

// Even if an election takes several rounds, a worker reaches the winner before the winner could declare it lost. So it
// must not be waiting for the old leader, whose machine is switched off.
func TestWorkerReachesTheWinnerOfAnElection(t *testing.T) {
	for election := 3 * time.Second; election < 12*time.Second; election += 500 * time.Millisecond {
		synctest.Test(t, func(t *testing.T) {
			net := simnet.New(time.Millisecond)
			lostAt := time.Now().Add(time.Second)
			electedAt := lostAt.Add(election)
			afterElection := func(answer error) func() error {
				return func() error {
					if time.Now().Before(electedAt) {
						return redirect("")
					}
					return answer
				}
			}
			coordinatorAt(t, net.Port("old"), "old:1", func() error { return nil })
			coordinatorAt(t, net.Port("follower"), "follower:1", afterElection(redirect("new:1")))
			coordinatorAt(t, net.Port("new"), "new:1", afterElection(nil))

			s := startWorker(t, net, "old:1", "new:1", "follower:1")

			time.Sleep(time.Until(lostAt))
			net.Cut("worker", "old")
			net.Cut("old", "worker")
			time.Sleep(election + backoffMax + 100*time.Millisecond)
			if !s.Connected.Load() {
				t.Errorf("the worker has no session a second after an election of %s", election)
			}
		})
	}
}

// A follower that is cut off from the others never learns of a leader. That must not keep a worker away from a leader
// that has merely broken off the session.
func TestWorkerReturnsToItsLeaderPastAnIsolatedFollower(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := simnet.New(time.Millisecond)
		var broken atomic.Bool
		coordinatorAt(t, net.Port("leader"), "leader:1", func() error {
			if broken.Load() {
				return status.Error(codes.Unavailable, "connection reset")
			}
			return nil
		})
		coordinatorAt(t, net.Port("isolated"), "isolated:1", func() error { return redirect("") })
		s := startWorker(t, net, "leader:1", "isolated:1")

		time.Sleep(time.Second)
		broken.Store(true)
		time.Sleep(time.Second)
		if s.Connected.Load() {
			t.Fatal("the session has not ended")
		}

		broken.Store(false)
		time.Sleep(2*backoffMax + 100*time.Millisecond)
		if !s.Connected.Load() {
			t.Error("the worker has not returned after asking each coordinator once")
		}
	})
}

// A worker skips a silent coordinator only for a while, and only if the others can elect a leader.
func TestSilentCoordinatorsAreAskedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		addresses, silent := []string{"a", "b", "c"}, silentCoordinators{}
		timeout := silenceError{context.DeadlineExceeded}
		expect := func(when, want string) {
			t.Helper()
			if got := addresses[silent.skip(addresses, 0)%len(addresses)]; got != want {
				t.Errorf("%s, the worker asks %s first, want %s", when, got, want)
			}
		}

		silent.record("a", false, timeout)
		expect("after a was silent", "b")

		silent.record("b", false, timeout)
		expect("after a majority was silent", "a")

		silent.record("b", false, redirect(""))
		expect("after b has answered again", "b")

		time.Sleep(avoidSilentFor)
		expect("after a while", "a")
	})
}
