package coordinator

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
	"github.com/lockstep-ml/lockstep/internal/testing/simnet"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// threeSites is a group with TLS and the default election timeout, whose nodes are equally far from each other.
type threeSites struct {
	*group
	network *simnet.Network
}

func siteHost(id string) string { return "127.0.0." + id[1:] }

// newThreeSites starts c1, which leads, and adds c2 and c3. These two have no connection to each other yet.
func newThreeSites(t *testing.T, trip time.Duration) *threeSites {
	dir, hosts := t.TempDir(), []string{siteHost("c1"), siteHost("c2"), siteHost("c3")}
	if err := errors.Join(secure.GenerateCA(dir, time.Now()), secure.Issue(dir, "machine", hosts, time.Now())); err != nil {
		t.Fatal(err)
	}
	s := &threeSites{network: simnet.New(100 * time.Microsecond)}
	for i, host := range hosts {
		s.network.Slow(host, hosts[(i+1)%len(hosts)], trip/2)
	}
	s.group = startGroup(t, s.network.Port(hosts[0]), 1, func(c *Config) { c.Security, c.ElectionTimeout = secure.Files(dir, "machine"), 0 })
	s.machine, s.join = secure.Files(dir, "machine"), true

	admin := pb.NewGroupClient(s.dialWith(s.machine, s.leader()))
	for _, id := range []string{"c2", "c3"} {
		s.peers, s.dirs[id] = cloneWith(s.peers, id, siteHost(id)+":100"), t.TempDir()
		s.port = s.network.Port(siteHost(id))
		s.start(id, nil)
		if _, err := admin.Add(s.ctx(), &pb.AddRequest{Id: id, Address: s.peers[id]}); err != nil {
			t.Fatal(err)
		}
	}
	s.port = s.network.Port("127.0.0.9") // of clients, which are near to all
	time.Sleep(2 * time.Second)
	return s
}

// cut disconnects two nodes until the test ends.
func (s *threeSites) cut(a, b string) {
	s.network.Cut(siteHost(a), siteHost(b))
	s.network.Cut(siteHost(b), siteHost(a))
	s.t.Cleanup(func() {
		s.network.Heal(siteHost(a), siteHost(b))
		s.network.Heal(siteHost(b), siteHost(a))
	})
}

// handOver returns an error unless another node leads after a transfer of leadership.
func (s *threeSites) handOver() error {
	old := s.leader()
	err := s.nodes[old].c.transferLeadership(s.ctx())
	time.Sleep(5 * time.Second)
	if err == nil && s.leader() == old {
		return fmt.Errorf("%s leads again", old)
	}
	return err
}

// The first handover of a group is the slowest, because the successor has to connect. The tier all has only such ones.
func TestDistantLeaderHandsOver(t *testing.T) {
	const handovers = 20
	groups := tier.Pick(1, handovers)
	for _, trip := range []time.Duration{300 * time.Millisecond, 480 * time.Millisecond} {
		var failures []error
		for range groups {
			synctest.Test(t, func(t *testing.T) {
				s := newThreeSites(t, trip)
				for range handovers / groups {
					if err := s.handOver(); err != nil {
						failures = append(failures, err)
					}
				}
			})
		}
		t.Logf("at %s, %d of %d handovers fail: %v", trip, len(failures), handovers, failures)
		if len(failures) > 1 {
			t.Fail()
		}
	}
}

// With -v this prints the times of bench/results/recovery.md, from the loss of the leader until another one leads.
func TestFailoverTime(t *testing.T) {
	for _, c := range []struct {
		trip, limit time.Duration
		lagging     bool // one follower lacks an entry, so only the other can win
	}{
		{0, leaderTimeout, false}, {0, leaderTimeout, true},
		{100 * time.Millisecond, time.Minute, false}, {300 * time.Millisecond, time.Minute, false}, {480 * time.Millisecond, time.Minute, false},
	} {
		var times []time.Duration
		for range tier.Pick(1, 50) {
			synctest.Test(t, func(t *testing.T) {
				s := newThreeSites(t, c.trip)
				s.cut("c1", "c3")
				if c.lagging {
					if err := s.nodes["c1"].c.raft.Barrier(patient).Error(); err != nil {
						t.Fatal(err)
					}
				}
				s.cut("c1", "c2")

				began := time.Now()
				for s.nodes["c2"].c.leading.Load() == nil && s.nodes["c3"].c.leading.Load() == nil {
					if time.Since(began) > c.limit {
						t.Fatalf("%+v: no leader", c)
					}
					time.Sleep(10 * time.Millisecond)
				}
				times = append(times, time.Since(began))
			})
		}
		slices.Sort(times)
		t.Logf("round trip %s, lagging %t: median %s, longest %s", c.trip, c.lagging, times[len(times)/2], slices.Max(times))
	}
}

// A group that starts does not wait for an election timeout, and a member that returns causes no election.
func TestGroupStartsBeforeTheTimeout(t *testing.T) {
	for _, size := range []int{1, 3} {
		synctest.Test(t, func(t *testing.T) {
			g := newGroup(t, size, func(c *Config) { c.ElectionTimeout = 20 * time.Second })
			began := time.Now()
			leader := g.leader()
			if took := time.Since(began); took > 6*time.Second || size == 1 && took > time.Second {
				t.Errorf("%d coordinators have a leader after %s", size, took)
			}

			if size > 1 {
				term, follower := g.nodes[leader].c.raft.CurrentTerm(), g.follower()
				g.stop(follower)
				g.start(follower, nil)
				time.Sleep(patient)
				if g.leader() != leader || g.nodes[leader].c.raft.CurrentTerm() != term {
					t.Error("a restarted follower has caused an election")
				}
			}
		})
	}
}

// A worker leaves a silent leader after 1.5 to 2 s. The followers must not send it back there.
func TestWorkerIsNotSentToASilentLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newThreeSites(t, 0)
		s.cut("c1", "c2")
		s.cut("c1", "c3")
		time.Sleep(1200 * time.Millisecond)

		began := time.Now()
		stream, err := pb.NewSessionsClient(s.dialWith(s.machine, "c2")).Connect(s.ctx())
		if err != nil {
			t.Fatal(err)
		}
		_ = stream.Send(&pb.ConnectRequest{Message: &pb.ConnectRequest_Hello{Hello: &pb.Hello{ // Recv has the error
			WorkerId: "w1", Address: "127.0.0.9:1", Incarnation: "1", Edition: buildinfo.Protocol}}})
		if _, err = stream.Recv(); err == nil {
			return // c2 has won
		}

		var sentTo string
		for _, detail := range status.Convert(err).Details() {
			if hint, ok := detail.(*pb.NotLeader); ok {
				sentTo = hint.LeaderAddress
			}
		}
		splitVote := sentTo == "" && time.Since(began) >= maxElectionWait
		if sentTo != s.peers["c3"] && !splitVote {
			t.Errorf("the worker is sent to %q: %v", sentTo, err)
		}
	})
}
