package sim

import (
	"slices"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/perf/cost"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/internal/transport/overlap"
)

const shortRounds = "local_steps={steps: 4, optimizer_state: restart}"

// Quantized sums and local steps give the hash of one worker on three and on eight, through a kill
// and joins, behind NAT, and with verification. Distant workers form a mesh.
func TestOneHashWithFewerBytes(t *testing.T) {
	tier.From(t, tier.All)
	t.Parallel()
	for name, settings := range map[string][]string{"steps": nil, "rounds": {shortRounds}, "distant": {shortRounds}} {
		t.Run(name, func(t *testing.T) {
			j := longJob{lanes: 8, steps: 40, lane: time.Second, gradient: 4 << 10, noise: true, settings: append(settings, "gradients=int4", "workers.verify=0.2")}
			at := site{workers: 3, nat: []string{"w2", "w3"}}
			if name == "distant" {
				at.latency = 25 * time.Millisecond
			}
			j.run(t, at, func(r *trial) {
				r.reaches(4, time.Minute)
				r.wait(2 * time.Second)
				r.loseDisk(fault{who: "w2"})
				r.reaches(r.step()+1, 2*time.Minute)
				r.restart(fault{who: "w2"})
				r.addWorkers(5)
				r.within(2*time.Minute, "a ring of eight", func() bool { return len(r.members()) == 8 && !r.over() })
				r.succeeds(5 * time.Minute)
			})
		})
	}
}

// The cost model knows the time of packed sums on a slow link, within a tenth. It leaves out the probes of links, which come
// in bursts: one takes this link for 1.9 s, and the ring waits. The mean over 44 s may be a fifth longer, which allows four.
func TestHeavyTimeOfPackedSums(t *testing.T) {
	tier.From(t, tier.All)
	const workers, parameters, steps = 8, 250_000, 16 // on a slower link, heartbeats and headers would count
	c := cost.Job{Lanes: workers, Forward: workers * cost.TypicalSpeed, Packed: parameters, Bytes: parameters * cost.Bits(4, workers) / 8}
	link, machines := cost.Link{BitsPerSecond: 8 * c.Bytes, Latency: time.Millisecond}, slices.Repeat([]cost.Worker{{}}, workers)
	// A worker begins with up to three probes of each of seven links, which time out after 3 s. For up to 63 s a step
	// has about half of the link, and takes more than 5 s. Without local steps the ranks also try groupings of their buckets.
	const probing = 3 * 7 * 3 / 5
	tuning := overlap.TrialSteps(1 + (parameters-1)/cost.BucketSize(parameters))
	for name, s := range map[string]struct {
		setting        string
		local, ignored int
	}{"steps": {"seed=1", 0, max(probing, tuning)}, "rounds": {shortRounds, 4, probing}} {
		t.Run(name, func(t *testing.T) {
			j := longJob{lanes: workers, steps: s.ignored + steps + 4, lane: time.Second, gradient: 4 * parameters, noise: true,
				settings: []string{s.setting, "gradients=int4", "optimizer=sgd", "workers.min=8", "workers.verify=0", "checkpoint.every=100"}}
			observe(t, site{workers: workers, rate: c.Bytes}, j.request(t, folder(t)), 100*time.Millisecond, func(r *trial) {
				r.reaches(int64(s.ignored), 5*time.Minute)
				from, began := r.step(), time.Now()
				var parts []float64 // seconds per step, of two steps or one round each; the shortest has had no burst
				for r.step() < from+steps {
					first, start := r.step(), time.Now()
					r.reaches(first+2, 5*time.Minute)
					parts = append(parts, time.Since(start).Seconds()/float64(r.step()-first))
				}
				c.LocalSteps = s.local
				got, want := time.Since(began).Seconds()/float64(r.step()-from), c.Step(machines, link).Seconds()
				if t.Logf("a step takes %.3f s (%.2f), %.3f are predicted", got, parts, want); got < 0.9*want || slices.Min(parts) > 1.1*want || got > 1.2*want {
					t.Errorf("a step takes %.2f s, want %.2f", got, want)
				}
			})
		})
	}
}
