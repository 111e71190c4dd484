package coordinator

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
	"github.com/lockstep-ml/lockstep/internal/base/edition"
	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/replica"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func readsBaseLog(c *Config) { c.newestLog = buildinfo.BaseLogVersion }

// submitNewer submits a job of the edition after the first.
func (g *group) submitNewer() (string, error) {
	at := g.leader()
	g.nodes[at].c.checker.Prepare = func(ctx context.Context, r *pb.SubmitRequest) (*intake.Checked, error) {
		op, err := fakePrepare(ctx, r)
		op.MinLevel = edition.First + 1
		return op, err
	}
	r, err := g.jobs(at).Submit(g.ctx(), &pb.SubmitRequest{JobYaml: []byte("newer")})
	return r.GetJobId(), err
}

func TestLogVersionWaitsForAllCoordinators(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 3, func(c *Config) {
			if c.ID == "c3" {
				readsBaseLog(c)
			}
		})
		refuses := func(why string) {
			t.Helper()
			time.Sleep(10 * upgradeEvery)
			if _, err := g.submitNewer(); status.Code(err) != codes.FailedPrecondition || !strings.Contains(err.Error(), why) {
				t.Errorf("got %v, want %q", err, why)
			}
			if _, err := g.nodes[g.leader()].c.propose(&cluster.Submit{MinLevel: 10}); !errors.Is(err, cluster.ErrLogVersion) {
				t.Errorf("a proposal with a newer field: %v", err)
			}
		}

		g.leader()
		time.Sleep(upgradeEvery) // the leader meets c3
		g.stop("c3")
		refuses("c3 does not answer")
		g.start("c3", nil)
		refuses("c3 runs lockstep")

		g.stop("c3")
		g.adapt = nil
		g.start("c3", nil)
		g.eventually("upgrade", func() bool { return !g.nodes["c3"].c.upgradePending() })
		if _, err := g.submitNewer(); err != nil {
			t.Error(err)
		}

		for id := range g.peers {
			g.stop(id)
		}
		g.start("c1", nil)
		if got := g.nodes["c1"].c.fsm.LogVersion(); got != buildinfo.LogVersion {
			t.Errorf("it states log version %d before it has applied its log", got)
		}
	})
}

func TestFreshClusterNeedsOnlyAQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 3)
		g.stop("c3")
		if _, err := g.submitNewer(); err != nil {
			t.Fatal(err)
		}

		g.start("c3", nil)
		g.eventually("upgrade", func() bool { return !g.nodes["c3"].c.upgradePending() })
	})
}

func TestIncompatibleCoordinators(t *testing.T) {
	const old, now = buildinfo.BaseLogVersion, buildinfo.LogVersion
	for _, test := range []struct {
		cluster, writes, reads uint32
		compatible             bool
	}{
		{old, old, 0, true}, {old, old - 1, 0, false}, {now, old, 0, false},
		{now, old, now, true}, {now, now, now + 1, true}, {now, now + 1, now + 1, false},
	} {
		c := &Coordinator{fsm: replica.New(), conf: Config{newestLog: now}}
		c.fsm.Logged = test.cluster
		why := c.incompatible(&pb.StateResponse{Edition: buildinfo.Protocol, LogVersion: test.writes, NewestLogVersion: test.reads})
		if (why == "") != test.compatible {
			t.Errorf("%+v: %q", test, why)
		}
	}
}

func TestNewerJobWaitsForNewerWorkers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 3)
		id, err := g.submitNewer()
		if err != nil {
			t.Fatal(err)
		}
		g.crash(g.leader())

		g.connect(&pb.Hello{WorkerId: "old", Version: buildinfo.Previous, NewestEdition: 9})
		g.eventually("reason", func() bool { return strings.Contains(g.get(g.leader(), id).Reason, "until upgraded: old") })
		checkMembers(t, g.connect(&pb.Hello{WorkerId: "new", NewestEdition: 10}).assignment(), 1, "new")
	})
}

func TestOnlyTheLeadersReleaseEncodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 1)
		g.connect(&pb.Hello{WorkerId: "old", Version: buildinfo.Previous, NewestEdition: 9})
		g.connect(&pb.Hello{WorkerId: "new"})

		pool := g.nodes["c1"].c.checker.NewEncoders(g.ctx(), "")
		defer pool.Close()
		if free := pool.Candidates(); len(free) != 1 || free[0].WorkerId != "new" {
			t.Errorf("encoders: %v", free)
		}
	})
}

func TestMixedRingBlamesNoMachine(t *testing.T) {
	for name, test := range map[string]struct {
		version          string
		log              uint32
		failover, blamed bool
	}{
		"one release":        {version: buildinfo.Number + "+other", blamed: true},
		"before the upgrade": {version: buildinfo.Previous, log: buildinfo.BaseLogVersion},
		"after a failover":   {version: buildinfo.Previous, failover: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			g := newGroup(t, 1, func(c *Config) { c.newestLog = test.log })
			reporter := g.connect(&pb.Hello{WorkerId: "w1"})
			g.connect(&pb.Hello{WorkerId: "w2"})
			g.connect(&pb.Hello{WorkerId: "w3", Version: test.version})
			time.Sleep(time.Second)
			id := g.submit("c1", "a")
			checkMembers(t, reporter.assignment(), 1, "w1", "w2", "w3")
			if test.failover {
				g.stop("c1")
				g.start("c1", nil)
				reporter = g.connect(&pb.Hello{WorkerId: "w1"})
			}

			mismatch := &pb.Mismatch{JobId: id, SuspectWorkerIds: []string{"w3"}, Outvoted: true, Error: "w3 computed wrongly"}
			reporter.send(&pb.ConnectRequest{Message: &pb.ConnectRequest_Mismatch{Mismatch: mismatch}})
			time.Sleep(time.Second)

			state := g.nodes["c1"].c.fsm.Clone()
			record := state.Recent()[0].Provenance
			if len(record.Rollbacks) != 1 || state.Quarantined("w3", "first") != test.blamed || strings.Contains(record.Cause, "w3") != test.blamed {
				t.Errorf("%s: %+v", name, record)
			}
		})
	}
}
