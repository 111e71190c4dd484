package coordinator

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/replica"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func TestWorkersOfAnotherEditionAreNamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 1)
		id := g.submit("c1", "a")
		l := g.nodes["c1"].c.leading.Load()
		for range 2 {
			if _, err := l.sessions.Enter(g.ctx(), &pb.Hello{WorkerId: "old", Version: "0.1", Edition: 1}); err == nil {
				t.Fatal("it was admitted")
			}
		}
		g.eventually("the reason", func() bool { return strings.Contains(g.get("c1", id).Reason, "refused for their version: old (") })
		if all := l.sessions.List(); len(all) != 1 || all[0].Alive || all[0].Version != "0.1" || !strings.Contains(all[0].Incompatible, "protocol 1,") {
			t.Errorf("workers: %v", all)
		}
		w := g.connect(&pb.Hello{WorkerId: "old"})
		w.assignment()
		w.cancel()
		time.Sleep(time.Second)
		if all := l.sessions.List(); len(all) != 1 || all[0].Alive || all[0].Incompatible != "" {
			t.Errorf("upgraded, and then lost: %v", all)
		}
	})
}

func TestOnlyWorkersOfThePreviousReleaseAreStillAdmitted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 1)
		g.submit("c1", "a")
		l := g.nodes["c1"].c.leading.Load()

		_, err := l.sessions.Enter(g.ctx(), &pb.Hello{WorkerId: "old", Version: "0.10+1a2b3c4d5e6f", Edition: buildinfo.Protocol})
		if status.Code(err) != codes.FailedPrecondition || !strings.Contains(err.Error(), "Install lockstep "+buildinfo.Number+" on the worker") {
			t.Errorf("a worker of 0.10: %v", err)
		}
		if all := l.sessions.List(); len(all) != 1 || !strings.Contains(all[0].Incompatible, "older than "+buildinfo.Previous) {
			t.Errorf("workers: %v", all)
		}

		checkMembers(t, g.connect(&pb.Hello{WorkerId: "previous", Version: buildinfo.Previous + "+1a2b3c4d5e6f"}).assignment(), 1, "previous")
	})
}

func TestOnlyCoordinatorsOfThePreviousReleaseAreStillCompatible(t *testing.T) {
	c := &Coordinator{fsm: replica.New(), conf: Config{newestLog: buildinfo.LogVersion}}
	for version, compatible := range map[string]bool{"0.10": false, buildinfo.Previous: true} {
		why := c.incompatible(&pb.StateResponse{Version: version, Edition: buildinfo.Protocol, LogVersion: buildinfo.BaseLogVersion})
		if (why == "") != compatible {
			t.Errorf("a coordinator of %s: %q", version, why)
		}
	}
}

func TestOptimizerStateNeedsALease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 1)
		g.submit("c1", "a")

		_, err := pb.NewJobsClient(g.dial("c1")).Submit(g.ctx(), &pb.SubmitRequest{JobYaml: []byte("name: b"), WithOptimizer: true})
		if status.Code(err) != codes.FailedPrecondition || !strings.Contains(err.Error(), "set wants_lease") {
			t.Errorf("a request without a lease: %v", err)
		}
	})
}
