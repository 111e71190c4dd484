package sessions

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/pacing"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/replica"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// A leader waits for as long as members return, but not for ever.
func TestSettlingFollowsProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := idleTable(replica.New(), time.Now())
		job := &cluster.Job{Phase: cluster.Running, Members: []cluster.Member{{Worker: "w1"}, {Worker: "w2"}, {Worker: "w3"}, {Worker: "dead"}}}
		limit := maxGraceFactor * l.WorkerTTL
		arrives := func(worker string, after time.Duration) (settled bool) {
			time.Sleep(after)
			l.sessions[worker] = &session{connected: true, opened: time.Now(), reach: reachability{verdict: &pb.Reachability{}}}
			l.arrivals.add(time.Now())
			return l.settledLocked(time.Now(), []*cluster.Job{job})
		}
		if arrives("w1", limit-1) || arrives("w2", limit-1) || arrives("w3", limit-1) || arrives("w3", limit-1) {
			t.Error("settled while members return")
		}
		if !arrives("w3", 1) {
			t.Error("a member that reconnects again and again keeps the leader waiting")
		}
	})
}

// arrive opens the sessions of some workers at once.
func (l *Table) arrive(workers int) {
	for i := range workers {
		l.sessions[fmt.Sprint("w", i)] = &session{connected: true, opened: time.Now(), reach: reachability{verdict: &pb.Reachability{}}}
		l.arrivals.add(time.Now())
	}
	l.Pace()
}

// No coordinator refuses workers of a cluster this small, so one that died with the leader is lost after WorkerTTL.
func TestSmallClusterSettlesAfterWorkerTTL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := idleTable(replica.New(), time.Now())
		l.arrive(pacing.Unspread)
		time.Sleep(l.WorkerTTL)
		if !l.settledLocked(time.Now(), []*cluster.Job{{Phase: cluster.Running, Members: []cluster.Member{{Worker: "w1"}, {Worker: "dead"}}}}) {
			t.Error("the leader still waits")
		}
	})
}

// A leader that waits reports no stalled job, and checks no address again.
func TestEndlessCongestionEndsTheWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := idleTable(replica.New(), time.Now())
		l.arrive(2 * pacing.Unspread)
		jobs := []*cluster.Job{{Phase: cluster.Running, Members: []cluster.Member{{Worker: "w1"}}}}
		for limit := maxGraceFactor * l.WorkerTTL; time.Since(l.since) <= limit; time.Sleep(50 * time.Millisecond) {
			l.arrivals.add(time.Now()) // a worker that loses every session at once
			if l.settledLocked(time.Now(), jobs); l.Admitting() != (time.Since(l.since) < limit) {
				t.Fatalf("after %s: %+v", time.Since(l.since), l.grace)
			}
		}
		if !l.grace.settled {
			t.Error("the leader still waits")
		}
	})
}

// A new leader replaces no ring while many workers still arrive, but not for ever.
func TestLeaderWaitsWhileWorkersArrive(t *testing.T) {
	f := replica.New()
	for _, op := range []cluster.Op{
		&cluster.Submit{Name: "a", Lanes: 1, MinWorkers: 1, MaxWorkers: 1, Epochs: 2, StepsPerEpoch: 10},
		&cluster.Start{Job: "a-1", Generation: 1, Members: []cluster.Member{{Worker: "w1", Lanes: []int{0}}}},
	} {
		if _, err := stateOf(f).Apply(cluster.Command{Op: op}); err != nil {
			t.Fatal(err)
		}
	}
	conf := idleTable(f, time.Now()).Config
	ttl, began := conf.WorkerTTL, time.Now()
	for _, c := range []struct {
		after, arrived time.Duration // since the leadership began
		settled        bool
	}{
		{ttl - 1, 0, false}, {ttl, 0, true}, {ttl, ttl - time.Millisecond, false}, {2 * ttl, 2*ttl - time.Millisecond, false},
		{2 * ttl, 2*ttl - conf.ReconnectGrace, true}, {maxGraceFactor * ttl, maxGraceFactor * ttl, true},
	} {
		l := idleTable(f, began)
		l.arrivals.add(began.Add(c.arrived))
		if got := l.View(f.Recent(), began.Add(c.after)).Settled; got != c.settled {
			t.Errorf("%s after the election, %s after an arrival: settled %v", c.after, c.after-c.arrived, got)
		}
	}
}

// stateOf returns the state of an FSM that no Raft node uses.
func stateOf(f *replica.FSM) (state *cluster.State) {
	f.Read(func(s *cluster.State) { state = s })
	return state
}
