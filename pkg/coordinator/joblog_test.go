package coordinator

import (
	"slices"
	"testing"
	"testing/synctest"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"go.uber.org/zap/zaptest/observer"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// The log of the leader says which jobs came and how they ended.
func TestLogNamesJobs(t *testing.T) { synctest.Test(t, testLogNamesJobs) }

func testLogNamesJobs(t *testing.T) {
	core, seen := observer.New(zapcore.InfoLevel)
	g := newGroup(t, 1, func(c *Config) { c.Log = zap.New(core) })
	leader := g.leader()
	id := g.submit(leader, "a")
	logged := func(message string) func() bool {
		return func() bool {
			return slices.ContainsFunc(seen.FilterMessage(message).All(), func(e observer.LoggedEntry) bool { return e.ContextMap()["job"] == id })
		}
	}
	g.eventually("the job is in the log", logged("job queued"))
	if _, err := g.jobs(leader).Cancel(g.ctx(), &pb.CancelRequest{JobId: id}); err != nil {
		t.Fatal(err)
	}
	g.eventually("its end is in the log", logged("job cancelled"))
}
