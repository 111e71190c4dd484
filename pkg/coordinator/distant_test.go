package coordinator

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockstep-ml/lockstep/internal/testing/simnet"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

const nearHost, farHost = "127.0.0.1", "127.0.0.2"

// twoSites is a group with TLS and the default election timeout. Its node "far" is on a host of its own.
type twoSites struct {
	*group
	network *simnet.Network
}

// newTwoSites starts some near nodes, and returns the result of adding the far one.
func newTwoSites(t *testing.T, near int, trip time.Duration) (*twoSites, error) {
	dir := t.TempDir()
	if err := errors.Join(secure.GenerateCA(dir, time.Now()), secure.Issue(dir, "machine", []string{nearHost, farHost}, time.Now())); err != nil {
		t.Fatal(err)
	}
	s := &twoSites{network: simnet.New(100 * time.Microsecond)}
	s.network.Slow(nearHost, farHost, trip/2)
	s.group = startGroup(t, s.network.Port(nearHost), near, func(c *Config) { c.Security, c.ElectionTimeout = secure.Files(dir, "machine"), 0 })
	s.machine = secure.Files(dir, "machine")

	s.peers, s.dirs["far"] = cloneWith(s.peers, "far", farHost+":100"), t.TempDir()
	s.startFar()
	_, err := pb.NewGroupClient(s.dialWith(s.machine, s.leader())).Add(s.ctx(), &pb.AddRequest{Id: "far", Address: s.peers["far"]})
	return s, err
}

func (s *twoSites) startFar() {
	near := s.port
	s.port, s.join = s.network.Port(farHost), true
	s.start("far", nil)
	s.port, s.join = near, false
}

// staysStable checks that the group settles, and then works for a while without any node losing its leader.
func (s *twoSites) staysStable(when string) {
	s.t.Helper()
	time.Sleep(patient)
	leader := s.leader()
	for range 600 {
		time.Sleep(50 * time.Millisecond)
		for id, n := range s.nodes {
			if got := n.c.raft.LeaderAddress(); got != s.peers[leader] {
				s.t.Fatalf("%s: %s follows %q instead of %s", when, id, got, leader)
			}
		}
	}

	jobs := pb.NewJobsClient(s.dialWith(s.machine, "far"))
	if _, err := jobs.Submit(s.ctx(), &pb.SubmitRequest{JobYaml: []byte("job")}); err != nil {
		s.t.Fatalf("%s: %v", when, err)
	}
	nodes, err := jobs.Nodes(s.ctx(), &pb.NodesRequest{})
	if err != nil {
		s.t.Fatalf("%s: %v", when, err)
	}
	for _, n := range nodes.Coordinators {
		if s.nodes[n.Id] != nil && (!n.Alive || n.Trouble != "") {
			s.t.Errorf("%s: %v", when, n)
		}
	}
}

func TestDistantCoordinatorJoinsAndReturns(t *testing.T) {
	for _, trip := range []time.Duration{400 * time.Millisecond, 499 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			s, err := newTwoSites(t, 1, trip)
			if err != nil {
				t.Fatal(err)
			}
			s.staysStable("after joining")
			s.stop("far")
			time.Sleep(5 * time.Second)
			s.startFar()
			s.staysStable("after a restart")
		})
	}
}

func TestDistantCoordinatorVotes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, err := newTwoSites(t, 2, 400*time.Millisecond)
		if err != nil {
			t.Fatal(err)
		}
		s.staysStable("after joining")

		s.crash(s.leader())
		s.staysStable("after a failover")
	})
}

// A leader that is cut off confirms no read, and steps down when its lease ends.
func TestDistantQuorumIsLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, err := newTwoSites(t, 1, 400*time.Millisecond)
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		leader, began := s.nodes[s.leader()].c, time.Now()
		s.network.Cut(farHost, nearHost)
		defer s.network.Heal(farHost, nearHost)

		time.Sleep(300 * time.Millisecond)
		if leader.raft.VerifyLeader().Error() == nil {
			t.Error("a leader without a quorum is confirmed")
		}
		s.eventually("end of the leadership", func() bool { return leader.leading.Load() == nil })
		if took := time.Since(began); took > 1500*time.Millisecond {
			t.Errorf("it stepped down after %s", took)
		}
	})
}

func TestTooDistantCoordinatorIsRefused(t *testing.T) {
	for _, trip := range []time.Duration{550 * time.Millisecond, 900 * time.Millisecond, 3 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			s, err := newTwoSites(t, 1, trip)
			if err == nil || !strings.Contains(err.Error(), "round trip of at most 500ms") || len(s.nodes["c1"].c.raft.Members()) != 1 {
				t.Errorf("at %s: got %v, want a refusal that names the limit", trip, err)
			}
		})
	}
}
