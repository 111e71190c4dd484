package worker

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/perf/timeline"
	"github.com/lockstep-ml/lockstep/internal/transport/session"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func neverInterrupted(*pb.Member, time.Time) bool { return false }

// A worker that waits for three quarters of the time reports that, and how long probes of the
// other machines take.
func TestNetworkIsMeasured(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		probes := 0
		g := &generation{
			task: &task{job: "j"}, times: timeline.New(), outbox: session.NewOutbox(), assignment: &pb.Assignment{Generation: 3}, rank: 1,
			members: []*pb.Member{{WorkerId: "near", Address: "a:1"}, {WorkerId: "w1", Address: "a:2"}, {WorkerId: "lossy", Address: "b:1"}, {WorkerId: "dead", Address: "c:1"}, {WorkerId: "old", Address: "d:1"}},
		}
		g.interrupted = neverInterrupted
		g.probe = func(ctx context.Context, to *pb.Member) error {
			switch probes++; to.Address {
			case "b:1": // most packets are late, some are not
				time.Sleep(time.Duration(1+probes%4*100) * time.Millisecond)
				return nil
			case "d:1":
				return errors.New("unknown service")
			}
			<-ctx.Done()
			return ctx.Err()
		}
		g.outbox.Begin()
		stop := g.watchNetwork(t.Context())
		for range 40 {
			g.times.Enter(timeline.Forward)
			time.Sleep(250 * time.Millisecond)
			g.times.Enter(timeline.Waiting)
			time.Sleep(750 * time.Millisecond)
			g.times.Stepped(1, 8)
		}
		stop()
		got := g.outbox.Next().GetNetwork()
		if got.GetSeconds() < 10 || got.GetSeconds() > 25 || got.GetSteps() < 10 {
			t.Errorf("it covers %d steps in %v s", got.GetSteps(), got.GetSeconds())
		}
		if share := got.GetWaitingSeconds() / got.GetSeconds(); share < 0.7 || share > 0.8 {
			t.Errorf("it waits for %v of the time", share)
		}
		if lossy := got.GetProbes()["lossy"]; lossy < 0.1 || lossy > 0.3 {
			t.Errorf("probes of the lossy worker take %v s", lossy)
		}
		if diff := cmp.Diff(map[string]float64{"dead": probeTimeout.Seconds()}, without(got.GetProbes(), "lossy")); diff != "" {
			t.Errorf("the others (-want +got):\n%s", diff)
		}
	})
}

// A report covers whole steps, however long they take.
func TestNetworkCoversWholeSteps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := &generation{
			task: &task{job: "j"}, times: timeline.New(), outbox: session.NewOutbox(), assignment: &pb.Assignment{Generation: 3},
			members: []*pb.Member{{WorkerId: "w1", Address: "a:1"}},
		}
		g.interrupted = neverInterrupted
		g.probe = func(context.Context, *pb.Member) error { return nil }
		g.outbox.Begin()
		stop := g.watchNetwork(t.Context())
		for step := range 3 {
			g.times.Enter(timeline.Forward)
			time.Sleep(9 * time.Minute)
			g.times.Enter(timeline.Waiting)
			if time.Sleep(time.Minute); step < 2 {
				g.times.Stepped(1, 8)
			}
		}
		stop()
		if got := g.outbox.Next().GetNetwork(); got.GetSteps() != 2 || got.GetSeconds() != 1200 || got.GetWaitingSeconds() != 120 {
			t.Errorf("got %v, want two steps of ten minutes, with one of waiting in each", got)
		}
	})
}

// Probes take a small share of a slow link, but the first ones show soon that it is slow.
func TestProbesSpareSlowLinks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const each = 2 * time.Second
		var probes atomic.Int64
		g := &generation{
			task: &task{job: "j"}, times: timeline.New(), outbox: session.NewOutbox(), assignment: &pb.Assignment{Generation: 3},
			members: []*pb.Member{{WorkerId: "w1", Address: "a:1"}, {WorkerId: "w2", Address: "b:1"}},
		}
		g.interrupted = neverInterrupted
		g.probe = func(context.Context, *pb.Member) error {
			time.Sleep(each)
			probes.Add(1)
			return nil
		}
		g.times.Enter(timeline.Waiting)
		defer g.watchNetwork(t.Context())()
		time.Sleep(10 * time.Second)
		first := probes.Load()
		if first < minProbes {
			t.Errorf("%d probes in the first 10 s, want %d", first, minProbes)
		}
		const long = 10 * time.Minute
		time.Sleep(long)
		if share := float64(probes.Load()-first) * each.Seconds() / long.Seconds(); share < probeFraction/2 || share > probeFraction*1.1 {
			t.Errorf("probes take %v of the time, want %v", share, probeFraction)
		}
	})
}

// Probes that time out on all links become rare.
func TestProbesSpareSaturatedLinks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var probes atomic.Int64
		g := &generation{
			task: &task{job: "j"}, times: timeline.New(), outbox: session.NewOutbox(), assignment: &pb.Assignment{Generation: 3},
			members: []*pb.Member{{WorkerId: "w1", Address: "a:1"}, {WorkerId: "w2", Address: "b:1"}},
		}
		g.interrupted = neverInterrupted
		g.probe = func(ctx context.Context, _ *pb.Member) error {
			probes.Add(1)
			<-ctx.Done()
			return ctx.Err()
		}
		g.times.Enter(timeline.Waiting)
		defer g.watchNetwork(t.Context())()
		time.Sleep(2*saturatedRest + time.Minute)
		if got := probes.Load(); got != minProbes+2 {
			t.Errorf("%d probes, want %d", got, minProbes+2)
		}
	})
}

func without(all map[string]float64, id string) map[string]float64 {
	delete(all, id)
	return all
}

func TestTuningEndsWithTheLastTrial(t *testing.T) {
	for _, c := range []struct{ ranks, grouped, want int }{{1, 0, 1}, {4, 0, selectorUpdates}, {4, 50, 50}} {
		var tuned tuning
		times := timeline.New()
		for step := 1; step <= 60; step++ {
			before := times.LastStep()
			times.Stepped(1, 8)
			if tuned.stepped(times, c.ranks, step >= c.grouped); tuned.after(before) != (step <= c.want) {
				t.Fatalf("%+v: step %d counts as tuning: %v", c, step, tuned.after(before))
			}
		}
	}
}

// The loss of the leader discards the probes of the links that need the leader, and only those.
func TestProbesAreForgottenWithTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := &generation{
			task: &task{job: "j"}, times: timeline.New(), outbox: session.NewOutbox(), assignment: &pb.Assignment{Generation: 3},
			members: []*pb.Member{{WorkerId: "w1", Address: "a:1"}, {WorkerId: "direct", Address: "b:1"}, {WorkerId: "relayed", Address: "c:1"}},
		}
		lostAt := time.Now().Add(20 * time.Second)
		returnedAt := lostAt.Add(30 * time.Second)
		g.interrupted = func(to *pb.Member, since time.Time) bool {
			return to.WorkerId == "relayed" && time.Now().After(lostAt) && since.Before(returnedAt)
		}
		g.probe = func(ctx context.Context, to *pb.Member) error {
			if g.interrupted(to, time.Now()) {
				<-ctx.Done()
				return ctx.Err()
			}
			time.Sleep(20 * time.Millisecond)
			return nil
		}
		g.outbox.Begin()
		g.times.Enter(timeline.Waiting)
		defer g.watchNetwork(t.Context())()

		expect := func(at time.Time, want map[string]float64) {
			t.Helper()
			time.Sleep(time.Until(at))
			if diff := cmp.Diff(want, g.outbox.Next().GetNetwork().GetProbes()); diff != "" {
				t.Errorf("probes (-want +got):\n%s", diff)
			}
		}
		expect(lostAt, map[string]float64{"direct": 0.02, "relayed": 0.02})
		expect(returnedAt, map[string]float64{"direct": 0.02})
		expect(returnedAt.Add(20*time.Second), map[string]float64{"direct": 0.02, "relayed": 0.02})
	})
}

// With a long TTL, all probes through a lost leader time out before the worker notices the loss. The long pause that
// follows such probes must end when the worker has found the next leader.
func TestProbesResumeWithTheNextLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := &generation{
			task: &task{job: "j"}, times: timeline.New(), outbox: session.NewOutbox(), assignment: &pb.Assignment{Generation: 3},
			members: []*pb.Member{{WorkerId: "w1", Address: "a:1"}, {WorkerId: "relayed", Address: "b:1"}},
		}
		reconnectedAt := time.Now().Add(time.Minute)
		g.interrupted = func(_ *pb.Member, since time.Time) bool {
			return since.Before(reconnectedAt) && !time.Now().Before(reconnectedAt)
		}
		g.probe = func(ctx context.Context, _ *pb.Member) error {
			if time.Now().Before(reconnectedAt) {
				<-ctx.Done()
				return ctx.Err()
			}
			time.Sleep(20 * time.Millisecond)
			return nil
		}
		g.outbox.Begin()
		g.times.Enter(timeline.Waiting)
		defer g.watchNetwork(t.Context())()

		time.Sleep(time.Until(reconnectedAt) + 15*time.Second)
		if got := g.outbox.Next().GetNetwork().GetProbes()["relayed"]; got != 0.02 {
			t.Errorf("the reported probes take %v s, want 0.02", got)
		}
	})
}
