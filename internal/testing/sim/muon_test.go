package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// muonJob has five matrices for Muon, one of which has enough width and rows for all products of mixed precision.
func muonJob(steps int, settings ...string) longJob {
	return longJob{lanes: 8, steps: steps, lane: 2 * time.Second, settings: append(settings, "optimizer={muon: {lr: 0.01}}"),
		layers: "dense: 256, reshape: [32, 8], dense: 128, tanh, dense: 128, tanh, dense: 8, dense: 8, flatten, dense: 8,"}
}

// Three workers lose one and grow to eight, and end with the hash of one worker.
func TestMuonThroughFaults(t *testing.T) {
	tier.From(t, tier.CI)
	for _, settings := range [][]string{{"gradients=int8", "precision=mixed"}, {"workers.verify=1"}, {"local_steps=2"},
		{"local_steps={steps: 2, optimizer_state: restart}", "gradients=int4"}} {
		t.Run(fmt.Sprint(settings), func(t *testing.T) {
			t.Parallel()
			muonJob(30, settings...).run(t, site{workers: 3}, func(r *trial) {
				r.within(2*time.Minute, "two steps of three members", func() bool { return len(r.members()) == 3 && r.step() >= 2 })
				r.kill(fault{who: "w2"})
				r.reaches(r.step()+2, 2*time.Minute)
				r.addWorkers(6)
				r.within(2*time.Minute, "eight members", func() bool { return len(r.members()) == 8 && !r.over() })
				r.succeeds(5 * time.Minute)
			})
		})
	}
}

// A worker dies at one time of a step after the other, until that has broken an all-gather of the updates.
func TestKillWhileUpdatesAreGathered(t *testing.T) {
	tier.From(t, tier.CI)
	t.Parallel()
	const latency, sweep = 100 * time.Millisecond, 1500 * time.Millisecond // each sweep over a step tries other times
	j := muonJob(160, "workers.verify=0", "workers.min=3")
	j.lane = latency
	j.run(t, site{workers: 3, latency: latency}, func(r *trial) {
		r.poll = latency
		// Only the workers' own logs name the stage of the step at which the ring broke.
		gatherBroke := func() bool {
			w1, _ := r.client.NodeLog(r.t.Context(), "w1")
			w3, _ := r.client.NodeLog(r.t.Context(), "w3")
			return strings.Contains(w1+w3, "weight updates (all-gather)")
		}
		for delay := time.Duration(0); !gatherBroke(); delay = (delay + 170*time.Millisecond) % sweep {
			if r.reaches(r.step()+1, time.Minute); r.over() {
				r.t.Fatal("no kill has met an all-gather")
			}
			time.Sleep(delay)
			r.kill(fault{who: "w2"})
			r.wait(time.Second)
			r.restart(fault{who: "w2"})
			r.wait(time.Second)
		}
		r.succeeds(5 * time.Minute)
	})
}
