package coordinator

import (
	"fmt"
	"io"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/watchdog"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// newBlockingGroup returns a group, and the set of the ids whose loops block when they log a new job.
func newBlockingGroup(t *testing.T, size int) (*group, *sync.Map) {
	blocked := new(sync.Map)
	g := newGroup(t, size, func(c *Config) {
		c.ElectionTimeout = time.Second
		core := zapcore.NewCore(zapcore.NewJSONEncoder(zapcore.EncoderConfig{}), zapcore.AddSync(io.Discard), zap.InfoLevel)
		c.Log = zap.New(core, zap.Hooks(func(entry zapcore.Entry) error {
			if entry.Message != "job queued" { // Raft logs under a mutex, and waiting for one stops the fake clock
				return nil
			}
			for _, blocks := blocked.Load(c.ID); blocks; _, blocks = blocked.Load(c.ID) {
				time.Sleep(time.Second)
			}
			return nil
		}))
	})
	t.Cleanup(blocked.Clear)
	return g, blocked
}

func (g *group) healthy(id string) bool {
	answer, err := healthpb.NewHealthClient(g.dial(id)).Check(g.ctx(), &healthpb.HealthCheckRequest{})
	return err == nil && answer.Status == healthpb.HealthCheckResponse_SERVING
}

func TestStalledLeaderHandsOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, blocked := newBlockingGroup(t, 3)
		stalled, other := g.leader(), g.follower()
		time.Sleep(5 * time.Second)
		blocked.Store(stalled, true)
		g.submit(other, "a") // the loop logs that

		time.Sleep(45 * time.Second)
		if g.leader() == stalled || g.healthy(stalled) || !strings.HasPrefix(g.troubles(), watchdog.ErrStalled.Error()) {
			t.Fatalf("%s is stalled, %s leads, and nodes says %q", stalled, g.leader(), g.troubles())
		}
		g.refusesJobs(stalled, watchdog.ErrStalled.Error())
		g.submit(other, "b")

		blocked.Clear()
		g.eventually("recovery", func() bool { return g.troubles() == "" && g.healthy(stalled) })
	})
}

func TestStalledSingleCoordinatorIsNotReady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, blocked := newBlockingGroup(t, 1)
		g.leader()
		time.Sleep(time.Second)
		blocked.Store("c1", true)
		id := g.submit("c1", "a")

		time.Sleep(35 * time.Second)
		_, err := g.jobs("c1").Nodes(g.ctx(), &pb.NodesRequest{})
		if !strings.Contains(fmt.Sprint(err), watchdog.ErrStalled.Error()) || g.healthy("c1") {
			t.Errorf("nodes: %v; healthy: %t", err, g.healthy("c1"))
		}
		g.get("c1", id)

		blocked.Clear()
		g.submit("c1", "b")
	})
}
