package sim

import (
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// stormJob returns a job with a state of some bytes, and a worker whose link needs a given time for them.
func stormJob(state int, copying time.Duration) (longJob, site) {
	j := longJob{lanes: 9, steps: 20, lane: time.Second, state: state, settings: []string{"workers.verify=0", "checkpoint.every=100"}}
	return j, site{workers: 1, rate: float64(j.state) / copying.Seconds()}
}

// A copy takes as long as for 135 million parameters at 1 Gbit/s.
func TestJoinStorm(t *testing.T) {
	tier.From(t, tier.CI)
	t.Parallel()
	joinStorm(t, 4e6, 12*time.Second)
}

// A copy takes longer than all timeouts.
func TestHeavyJoinStorm(t *testing.T) {
	tier.From(t, tier.All)
	joinStorm(t, 16e6, 130*time.Second)
}

// joinStorm checks that eight newcomers pause training about as long as one copy of the state takes.
func joinStorm(t *testing.T, state int, copying time.Duration) {
	j, s := stormJob(state, copying)
	j.run(t, s, func(r *trial) {
		r.reaches(2, time.Minute)
		r.addWorkers(8)
		r.within(time.Minute, "nine members", func() bool { return len(r.members()) == 9 })
		r.reaches(r.step()+3, 10*copying)
		pause := r.idle("w1")
		if r.t.Logf("a copy takes %s, and training paused for %s", copying, pause); pause > copying*6/5 {
			r.t.Error("the pause is too long")
		}
		r.succeeds(time.Minute + 4*copying)
		r.costs(2, 0)
	})
}

// Newcomers die while they pass the state on. Its only holder stays, so the job never returns to step 0.
func TestNewcomersDieInAJoinStorm(t *testing.T) {
	tier.From(t, tier.CI)
	t.Parallel()
	const copying = 12 * time.Second
	j, s := stormJob(4e6, copying)
	j.steps = 30
	j.run(t, s, func(r *trial) {
		r.reaches(2, time.Minute)
		r.addWorkers(8)
		r.within(time.Minute, "nine members", func() bool { return len(r.members()) == 9 })
		for _, id := range []string{"w2", "w9", "w5", "w3"} {
			r.wait(copying * 2 / 3)
			r.switchOff(fault{who: id})
		}
		r.succeeds(5 * time.Minute)
		r.costs(9, 1)
	})
}
