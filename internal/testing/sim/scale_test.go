package sim

import (
	"fmt"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// A job that is planned for eight machines has the hash of one worker on three and on eight, through a kill and a join,
// also if all workers are behind NAT. Its gradients are quantized, its batch_norm covers the batch, and steps are verified.
func TestOneHashOfAPlannedJob(t *testing.T) {
	tier.From(t, tier.All)
	t.Parallel()
	for _, workers := range []int{3, 8} {
		for name, unreachable := range map[string]int{"directly": 0, "behind NAT": workers} {
			t.Run(fmt.Sprint(workers, " ", name), func(t *testing.T) {
				s := site{workers: workers}
				for i := range unreachable {
					s.nat = append(s.nat, fmt.Sprint("w", i+1))
				}
				j := longJob{lanes: 8, steps: 24, lane: time.Second, gradient: 16 << 10, noise: true, layers: "batch_norm: {over: batch},",
					settings: []string{"scale={machines: 8, network: 300kbit, latency: 0s, cores: 1}", "workers.verify=0.2"}}
				j.run(t, s, func(r *trial) {
					killAndJoin(r, workers)
					if !regexp.MustCompile(`scale: on 8 machines .* gradients int[48]\n`).MatchString(r.events()) {
						r.t.Error("want a plan for 8 machines with quantized gradients, and with batch_norm over the batch")
					}
					if bytes := r.relayed("c1"); (bytes > 0) != (unreachable > 0) {
						r.t.Errorf("%v bytes were relayed", bytes)
					}
				})
			})
		}
	}
}

// killAndJoin replaces a member by a worker without a state. The job must make steps before, without it, and with the new one.
func killAndJoin(r *trial, workers int) {
	trains := func(members int) {
		r.within(2*time.Minute, fmt.Sprint("a ring of ", members), func() bool { return len(r.members()) == members })
		r.reaches(r.step()+2, 2*time.Minute)
		if r.over() || len(r.members()) != members || slices.Contains(r.members(), "w2") != (members == workers) {
			r.t.Fatalf("at step %d the job has %v, want %d members", r.step(), r.members(), members)
		}
	}
	trains(workers)
	r.loseDisk(fault{who: "w2"})
	trains(workers - 1)
	r.restart(fault{who: "w2"})
	trains(workers)
	r.succeeds(5 * time.Minute)
}
