package sim

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockstep-ml/lockstep/internal/testing/disktest"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// wrongArithmetic is the fault of a worker that computes wrongly until an operator repairs and
// restarts it. A schedule has it once at most, and then verifies every lane.
func wrongArithmetic() *kind {
	return &kind{name: "wrong arithmetic on", on: "w", repeats: allSteps, begin: func(c *cluster, f fault) { c.machines[f.who].wrong.Store(1) },
		end: func(c *cluster, f fault) {
			c.kill(f)
			c.machines[f.who].wrong.Store(0)
			c.restart(f)
		}}
}

// loseDisk kills a worker, and leaves the next process an empty disk.
func (c *cluster) loseDisk(f fault) {
	c.kill(f)
	if err := os.RemoveAll(filepath.Join(c.machines[f.who].disk, "data")); err != nil {
		c.t.Error(err)
	}
}

func (c *cluster) loseWorkers() {
	for id, m := range c.machines {
		if m.worker {
			c.loseDisk(fault{who: id})
		}
	}
}

// corrupt damages the files of a worker, or of the one coordinator that may lose its files.
func (c *cluster) corrupt(f fault) {
	if !c.machines[f.who].worker {
		c.damaged = cmp.Or(c.damaged, f.who)
		f.who = c.damaged
	}
	c.damage(f.who)
}

// damage changes a byte of every upload, checkpoint and model on some machines.
func (c *cluster) damage(ids ...string) {
	synctest.Wait()
	for _, id := range ids {
		disktest.Corrupt(c.t, filepath.Join(c.machines[id].disk, "data"))
	}
}

// hungDisk is the fault of a disk whose writes neither end nor fail. A schedule has it once at most.
func hungDisk() *kind {
	return &kind{name: "hung disk of", on: "cw", repeats: sinceCheckpoint, begin: func(c *cluster, f fault) { c.machines[f.who].frozen.Store(true) }, end: (*cluster).thaw}
}

// longHang is a time after which the cluster must work without the machine whose disk hangs, whatever else has happened.
const longHang = eventful + longest + 80*time.Second

// thaw lets a hung disk work again. After a long hang, the cluster must have left that machine out.
func (c *cluster) thaw(f fault) {
	defer c.machines[f.who].frozen.Store(false)
	if f.lasts < longHang {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	nodes, err := c.client.Nodes(ctx)
	if err != nil {
		c.t.Errorf("nodes, while the disk of %s hangs: %v", f.who, err)
	}
	for _, n := range nodes.GetCoordinators() {
		if n.Id == f.who && (n.Leader || n.Alive && !strings.Contains(n.Trouble, "hangs")) { // it may hang in its start
			c.t.Errorf("the disk of %s hangs, but nodes says %v", f.who, n)
		}
	}
	for _, w := range nodes.GetWorkers() {
		if w.Id == f.who && w.Alive {
			c.t.Errorf("the disk of %s hangs, but it counts as alive", f.who)
		}
	}
}

// A job goes on without a member whose disk hangs, and does not get a free worker with such a disk. Both return afterwards.
func TestHungDisksOfWorkers(t *testing.T) {
	t.Parallel()
	j := longJob{lanes: 2, steps: 4, lane: 2 * time.Second, settings: []string{"checkpoint.every=1", "workers.max=2"}}
	j.run(t, site{workers: 3}, func(r *trial) {
		r.reaches(1, time.Minute)
		hung := slices.DeleteFunc([]string{"w1", "w2", "w3"}, func(id string) bool { return id == r.members()[1] })
		for _, id := range hung {
			r.machines[id].frozen.Store(true)
			defer r.machines[id].frozen.Store(false)
		}
		r.succeeds(3 * time.Minute)
		for _, id := range hung {
			r.thaw(fault{who: id, lasts: longHang})
		}
		r.within(15*time.Second, "all workers", func() bool {
			nodes, err := r.client.Nodes(context.Background())
			return err == nil && !slices.ContainsFunc(nodes.Workers, func(w *pb.Worker) bool { return !w.Alive })
		})
	})
}
