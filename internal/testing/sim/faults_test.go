package sim

import (
	"context"
	"path/filepath"
	"strconv"
	"strings"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// kindsOfFaults returns what can go wrong.
func kindsOfFaults() []*kind {
	return []*kind{
		{name: "kill", on: "cw", repeats: sinceCheckpoint, begin: (*cluster).kill, end: (*cluster).restart},
		{name: "switch off", on: "cw", repeats: sinceCheckpoint, begin: (*cluster).switchOff, end: (*cluster).switchOn},
		{name: "stop", on: "cw", repeats: oneStep, begin: (*cluster).terminate, end: (*cluster).restart},
		{name: "cut between", on: "cw", repeats: sinceCheckpoint, pair: true, begin: (*cluster).part, end: (*cluster).join},
		{name: "cut one way from", on: "cw", repeats: sinceCheckpoint, pair: true, begin: (*cluster).mute, end: (*cluster).unmute},
		{name: "cut off", on: "cw", repeats: sinceCheckpoint, begin: (*cluster).isolate, end: (*cluster).reconnect},
		{name: "slow down between", on: "cw", pair: true, begin: (*cluster).slow, end: (*cluster).hurry},
		{name: "lose packets between", on: "cw", pair: true, begin: (*cluster).lose, end: (*cluster).deliver},
		{name: "lose the disk of", on: "w", repeats: sinceStored, begin: (*cluster).loseDisk, end: (*cluster).restart},
		{name: "lose the disks of all workers, not only", on: "w", repeats: sinceStored, begin: func(c *cluster, _ fault) { c.loseWorkers() }, end: func(c *cluster, _ fault) { c.restartAll() }},
		{name: "corrupt the files of", on: "cw", repeats: allSteps, begin: (*cluster).corrupt, end: func(*cluster, fault) {}},
		{name: "full disk of", on: "cw", repeats: sinceCheckpoint, begin: func(c *cluster, f fault) { c.machines[f.who].full.Store(true) },
			end: func(c *cluster, f fault) { c.machines[f.who].full.Store(false) }},
		{name: "kill all workers, not only", on: "w", repeats: sinceCheckpoint, begin: func(c *cluster, _ fault) { c.killAll("w") }, end: func(c *cluster, _ fault) { c.restartAll() }},
		{name: "kill all machines, not only", on: "c", repeats: sinceCheckpoint, begin: func(c *cluster, _ fault) { c.killAll("cw") }, end: func(c *cluster, _ fault) { c.restartAll() }},
		{name: "cancel a job, not on", on: "c", repeats: sinceCheckpoint, begin: (*cluster).cancel, end: (*cluster).resume},
		{name: "slow disk of", on: "c", begin: func(c *cluster, f fault) { c.machines[f.who].write.Store(int64(80 * time.Millisecond)) },
			end: func(c *cluster, f fault) { c.machines[f.who].write.Store(0) }},
		{name: "clock ahead at", on: "c", begin: func(c *cluster, f fault) { c.machines[f.who].ahead.Store(int64(time.Hour)) },
			end: func(c *cluster, f fault) { c.machines[f.who].ahead.Store(0) }},
		{name: "clock behind at", on: "c", begin: func(c *cluster, f fault) { c.machines[f.who].ahead.Store(-int64(time.Hour)) },
			end: func(c *cluster, f fault) { c.machines[f.who].ahead.Store(0) }},
	}
}

// replacement is the fault that an operator mends with a new machine. A schedule has it once at most.
func replacement() *kind {
	return &kind{name: "replace", on: "c", begin: (*cluster).replace, end: func(*cluster, fault) {}}
}

// kill ends a process as kill -9 does. The next one finds the disk as it is now.
func (c *cluster) kill(f fault) {
	m := c.machines[f.who]
	if m.now == nil {
		return // it is dead already
	}
	synctest.Wait() // nobody writes until the port closes
	m.lives++
	left := m.disk
	m.disk = filepath.Join(filepath.Dir(left), m.id+"."+strconv.Itoa(m.lives))
	if err := snapshotDisk(m.disk, left); err != nil {
		c.t.Error(err)
	}
	m.now.killed.Store(true)
	m.now.port.Close()
	m.now.stop()
	c.dead = append(c.dead, m.now)
	m.now = nil
}

// restart starts a machine's process again, unless another fault has done so.
func (c *cluster) restart(f fault) {
	if m := c.machines[f.who]; m.now == nil && !m.out {
		c.start(m)
	}
}

// switchOff kills a process without anybody being told.
func (c *cluster) switchOff(f fault) {
	c.isolate(f)
	c.kill(f)
}

func (c *cluster) switchOn(f fault) {
	c.reconnect(f)
	c.restart(f)
}

// terminate stops a process as service managers do.
func (c *cluster) terminate(f fault) {
	m := c.machines[f.who]
	if m.now == nil {
		return
	}
	if m.frozen.Load() { // Run would leave its files open, which only the end of a real process closes
		c.kill(f)
		return
	}
	limit := 100 * time.Second
	if c.rate > 0 {
		limit += 5 * time.Minute // to hand over the state
	}
	m.now.stop()
	select {
	case err := <-m.now.done:
		m.now.done <- err
		m.now.port.Close()
		c.dead = append(c.dead, m.now)
		m.now = nil
	case <-time.After(limit):
		c.t.Errorf("%s does not stop", m.id)
	}
}

func (c *cluster) mute(f fault) {
	c.net.Cut(c.machines[f.who].host(), c.machines[f.whom].host())
}

func (c *cluster) unmute(f fault) {
	c.net.Heal(c.machines[f.who].host(), c.machines[f.whom].host())
}

func (c *cluster) part(f fault) {
	c.mute(f)
	c.mute(fault{who: f.whom, whom: f.who})
}

func (c *cluster) join(f fault) {
	c.unmute(f)
	c.unmute(fault{who: f.whom, whom: f.who})
}

func (c *cluster) isolate(f fault) {
	for id := range c.machines {
		if id != f.who {
			c.part(fault{who: f.who, whom: id})
		}
	}
}

func (c *cluster) reconnect(f fault) {
	for id := range c.machines {
		if id != f.who {
			c.join(fault{who: f.who, whom: id})
		}
	}
}

func (c *cluster) slow(f fault) {
	c.net.Slow(c.machines[f.who].host(), c.machines[f.whom].host(), 100*time.Millisecond)
}

func (c *cluster) hurry(f fault) {
	c.net.Slow(c.machines[f.who].host(), c.machines[f.whom].host(), 0)
}

func (c *cluster) lose(f fault) {
	c.net.Lose(c.machines[f.who].host(), c.machines[f.whom].host(), true)
}

func (c *cluster) deliver(f fault) {
	c.net.Lose(c.machines[f.who].host(), c.machines[f.whom].host(), false)
}

// killAll kills all machines whose ids begin with one of the letters.
func (c *cluster) killAll(letters string) {
	for id := range c.machines {
		if strings.Contains(letters, id[:1]) {
			c.kill(fault{who: id})
		}
	}
}

func (c *cluster) restartAll() {
	for id := range c.machines {
		c.restart(fault{who: id})
	}
}

// replace takes a coordinator away for ever, and puts the spare one in its place.
func (c *cluster) replace(f fault) {
	c.kill(f)
	c.machines[f.who].out, c.spare.out = true, false
	c.start(c.spare)
	c.orders.Go(func() {
		c.insist("add "+c.spare.id, func(ctx context.Context) error { return c.client.AddCoordinator(ctx, c.spare.id, c.spare.address) })
		c.insist("remove "+f.who, func(ctx context.Context) error { return c.client.RemoveCoordinator(ctx, f.who) })
	})
}

// insist repeats what an operator does until it succeeds. The answer may have been lost.
func (c *cluster) insist(what string, do func(context.Context) error) {
	ctx, cancel := context.WithTimeout(context.Background(), eventful+longest+recovery)
	defer cancel()
	for err := do(ctx); err != nil && status.Code(err) != codes.NotFound; err = do(ctx) {
		if ctx.Err() != nil {
			c.t.Errorf("%s: %v", what, err)
			return
		}
		time.Sleep(time.Second)
	}
}

// cancel lets the user cancel the first job.
func (c *cluster) cancel(fault) {
	c.orders.Go(func() { _, _ = c.client.Cancel(context.Background(), "sim-1") }) // it may be over
}

func (c *cluster) resume(fault) {
	c.orders.Go(func() { _, _ = c.client.Resume(context.Background(), "sim-1") })
}
