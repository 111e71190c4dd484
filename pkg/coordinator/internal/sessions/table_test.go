package sessions

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc/peer"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/replica"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// idleTable returns the table of a leader without Raft and without a loop, with the default timeouts of a coordinator.
func idleTable(f *replica.FSM, since time.Time) *Table {
	return NewTable(context.Background(), since, Config{
		HeartbeatInterval: 500 * time.Millisecond, WorkerTTL: 3 * time.Second, ReconnectGrace: 500 * time.Millisecond,
		Log: zap.NewNop(), Now: time.Now, State: f, Restoring: func() bool { return false }, Wake: func() {},
		Throttles: NewThrottles(), HandshakesCongested: func(time.Time) bool { return false },
	})
}

// A worker that accepts no orders is dropped and does not block the leader.
func TestSlowWorkerIsDropped(t *testing.T) { synctest.Test(t, testSlowWorkerIsDropped) }

func testSlowWorkerIsDropped(t *testing.T) {
	l := idleTable(replica.New(), time.Now())
	s, err := l.Enter(t.Context(), &pb.Hello{WorkerId: "w1", Address: "a:1", Incarnation: "i", Edition: buildinfo.Protocol})
	if err != nil {
		t.Fatal(err)
	}
	l.mu.Lock()
	for range queueLength + 1 {
		s.sendLocked(&pb.ConnectResponse{})
	}
	connected := s.connected
	l.mu.Unlock()
	if connected || s.ctx.Err() == nil {
		t.Error("the session continues")
	}
}

func TestRefusalsAreBounded(t *testing.T) {
	var all refusals
	now := time.Now()
	for i := range maxRefusals + 1 {
		all.add(&pb.Hello{WorkerId: fmt.Sprint(i), Version: strings.Repeat("v", 300)}, now)
	}
	if len(all.recent(now)) != maxRefusals || all[0].id != "1" || len(all[0].version) != 255 {
		t.Errorf("%d refusals, first %v", len(all), all[0])
	}
	if left := all.recent(now.Add(refusalTTL)); len(left) > 0 {
		t.Errorf("%d have not expired", len(left))
	}
}

// The leader is on two networks, and reaches a worker on each.
func TestRelayBetweenNetworks(t *testing.T) {
	through := func(network byte) *session {
		ctx := peer.NewContext(t.Context(), &peer.Peer{
			Addr: &net.TCPAddr{IP: net.IPv4(10, network, 0, 2)}, LocalAddr: &net.TCPAddr{IP: net.IPv4(10, network, 0, 1), Port: 7400},
		})
		return &session{reach: newReachability(ctx, &pb.Hello{}, nil)}
	}
	if l := new(Table); !l.mayRelay(through(1), through(2)) || l.mayRelay(through(1), through(1)) {
		t.Error("want a relay between two networks, and none within one")
	}
}

func TestUnfinishedStepsAreNotAveraged(t *testing.T) {
	var s session
	toNetwork("a", &pb.Network{Steps: 1, Seconds: 620, WaitingSeconds: 420}, &s.steps)
	for seconds := 405.0; seconds < 580; seconds += 5 {
		toNetwork("a", &pb.Network{Seconds: seconds, WaitingSeconds: seconds - 200}, &s.steps)
	}
	if n := toNetwork("a", &pb.Network{Steps: 1, Seconds: 580, WaitingSeconds: 380}, &s.steps); n.Time != 10*time.Minute {
		t.Errorf("steps of 620 s and 580 s have a mean of %s", n.Time)
	}
}
