package sim

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// The defaults of --stall-timeout and --step-timeout.
const stallTimeout, stepTimeout = 2 * time.Minute, time.Minute

// firstStep is the number of times that the first step of a job is computed: to look for underflow, as a probe,
// and for the update. Lanes here are so small that the first two compute all of one.
const firstStep = 3

func TestStepsOfTenMinutes(t *testing.T) {
	tier.From(t, tier.CI)
	t.Parallel()
	j := longJob{lanes: 2, steps: 1, lane: 10 * time.Minute, settings: []string{"workers.verify=0"}}
	j.run(t, site{workers: 2}, func(r *trial) {
		r.succeeds(firstStep*j.lane + time.Minute)
		r.costs(1, 0)
	})
}

// One worker waits for the other for minutes in every step.
func TestHeavyWaitForANeighbour(t *testing.T) {
	tier.From(t, tier.All)
	j := longJob{lanes: 3, steps: 1, lane: 150 * time.Second, settings: []string{"workers.min=2", "workers.verify=0"}}
	j.run(t, site{workers: 2}, func(r *trial) {
		r.succeeds(firstStep*2*j.lane + time.Minute)
		r.costs(1, 0)
	})
}

func TestLongEvaluation(t *testing.T) {
	tier.From(t, tier.CI)
	t.Parallel()
	j := longJob{lanes: 2, steps: 1, lane: 10 * time.Second, tests: 2 * 72} // 6 minutes
	j.run(t, site{workers: 2}, func(r *trial) {
		r.succeeds(8 * time.Minute)
		r.costs(1, 0)
	})
}

func TestSlowCheckpoint(t *testing.T) {
	tier.From(t, tier.CI)
	t.Parallel()
	j := longJob{lanes: 2, steps: 3, lane: 10 * time.Second, settings: []string{"checkpoint.every=2"}}
	j.run(t, site{workers: 2}, func(r *trial) {
		r.machines["w2"].write.Store(int64(8 * time.Second)) // for each tensor
		r.reaches(2, 2*time.Minute)
		r.succeeds(20 * time.Minute)
		if pause := r.idle("w1"); pause < 2*stallTimeout {
			r.t.Errorf("two checkpoints took only %s", pause)
		}
		r.costs(1, 0)
	})
}

// The all-reduce of a step and the upload of the model take minutes.
func TestHeavySlowLinks(t *testing.T) {
	tier.From(t, tier.All)
	j := longJob{lanes: 2, steps: 1, lane: time.Second, gradient: 8e6, settings: []string{"workers.min=2", "optimizer=sgd"}}
	j.run(t, site{workers: 2, rate: 60e3}, func(r *trial) {
		r.succeeds(20 * time.Minute)
		r.costs(1, 0)
	})
}

func TestHungWorker(t *testing.T) {
	tier.From(t, tier.CI)
	t.Parallel()
	hungWorker(t, "w2")
}

// The first rank is the one that reports progress.
func TestHeavyHungFirstRank(t *testing.T) {
	tier.From(t, tier.All)
	hungWorker(t, "w1")
}

// hungWorker checks that a worker whose computing hangs is found, although steps take longer than the timeout.
func hungWorker(t *testing.T, hung string) {
	j := longJob{lanes: 2, steps: 2, lane: 150 * time.Second, settings: []string{"workers.verify=0"}}
	j.run(t, site{workers: 2}, func(r *trial) {
		r.reaches(1, firstStep*j.lane+time.Minute)
		idle := r.machines[hung].busy.Load() // the ballast has no gradient, so the step begins with a probe, which only w1 computes
		r.within(j.lane+time.Minute, hung+" to compute", func() bool { return r.machines[hung].busy.Load() > idle })
		r.machines[hung].hung.Store(true)
		r.within(stepTimeout+10*time.Second, "a ring without "+hung, func() bool { return !slices.Contains(r.members(), hung) })
		r.succeeds(2*2*j.lane + time.Minute) // a gradient may overflow
		r.costs(2, 1)
	})
}

// No fixed limit is shorter than a raised --worker-ttl. The scheduler may afterwards try the job without the worker,
// whose link has been slow.
func TestNetworkPauseWithinTTL(t *testing.T) {
	tier.From(t, tier.CI)
	t.Parallel()
	j := longJob{lanes: 3, steps: 8, lane: 2 * time.Second}
	j.run(t, site{workers: 3, ttl: 2 * time.Minute}, func(r *trial) {
		r.reaches(2, time.Minute)
		r.isolate(fault{who: "w2"})
		r.wait(80 * time.Second) // TCP sends again after 102 s
		r.reconnect(fault{who: "w2"})
		r.succeeds(2 * time.Minute)
		if log := r.events(); strings.Contains(log, "lost") || strings.Contains(log, "broke") || r.repeated() > 0 {
			r.t.Errorf("the pause broke the ring; %d steps were repeated", r.repeated())
		}
	})
}

// A job of one long epoch saves by time: little work is at risk, and saving costs little.
func TestCheckpointsByTime(t *testing.T) {
	tier.From(t, tier.All)
	t.Parallel()
	const atRisk = 10 * time.Minute
	j := longJob{lanes: 1, steps: 70, lane: 20 * time.Second}
	slowDisk := func(m *machine) { m.write.Store(int64(700 * time.Millisecond)) } // for each tensor
	j.run(t, site{workers: 1, equip: slowDisk}, func(r *trial) {
		var stored int64
		r.within(time.Hour, "step 65", func() bool {
			for _, c := range r.job.GetCheckpoints() {
				if c.GetStored() {
					stored = max(stored, c.GetCursor().GetStep())
				}
			}
			if risk := time.Duration(r.step()-stored) * j.lane; risk > atRisk {
				r.t.Fatalf("at step %d, %s of work are at risk", r.step(), risk)
			}
			return r.step() >= 65
		})
		if saving := r.idle("w1").Seconds() / time.Since(r.began).Seconds(); saving < 0.01 || saving > 0.035 {
			r.t.Errorf("saving took %.1f %% of the time, want about 3", 100*saving)
		}
		r.loseWorkers()
		r.restartAll()
		r.succeeds(30 * time.Minute)
		r.costs(3, int(atRisk/j.lane))
	})
}
