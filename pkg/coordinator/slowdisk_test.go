package coordinator

import (
	"testing"
	"testing/synctest"
	"time"
)

// An election takes longer than the configured timeout if the disks are slow. The nodes agree on a
// leader nevertheless.
func TestSlowDisks(t *testing.T) { synctest.Test(t, testSlowDisks) }

func testSlowDisks(t *testing.T) {
	g := newGroup(t, 3, func(c *Config) { c.Faults.Disk = func() time.Duration { return 120 * time.Millisecond } })
	id := g.submit(g.leader(), "a")
	g.stop(g.leader())
	if j := g.get(g.leader(), id); j.GetId() != id {
		t.Errorf("the job is %v", j)
	}
}
