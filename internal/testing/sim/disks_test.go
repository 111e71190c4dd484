package sim

import (
	"cmp"
	"os"
	"path/filepath"
	"testing/synctest"

	"github.com/lockstep-ml/lockstep/internal/testing/disktest"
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
