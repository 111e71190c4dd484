//go:build linux

package main

import (
	"fmt"
	"runtime"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/bench"
	"github.com/lockstep-ml/lockstep/internal/bench/netns"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
)

// A dilated delay of seconds would break timeouts. But with local steps, computing and the all-reduce do not overlap, so
// they are timed apart: the all-reduce on links with their real rate and delay, and computing as in serial.go. A plan without
// local steps is timed in the same way, as if nothing overlapped, and each of its workers orthogonalizes all matrices of Muon.

// The sample has short rounds, because their all-reduce does not depend on their length.
const sampleRounds, sampleRoundSteps = 20, 2

// inRounds returns a job whose all-reduces are as large as those of a plan, and do not overlap with computing.
func inRounds(j *prepare.Job) (*job.Spec, error) {
	set := []job.Setting{{Path: "steps", Value: sampleRounds * sampleRoundSteps}}
	if j.Plan.LocalSteps() == 0 {
		set = append(set, job.Setting{Path: "global_batch", Value: j.Spec.Lanes},
			job.Setting{Path: "local_steps", Value: map[string]any{"steps": sampleRoundSteps, "optimizer_state": "restart"}})
	}
	return j.Spec.With(set...)
}

// useWAN connects the machines by the links that a job is planned for.
func (b *bed) useWAN(s *job.Scale) (err error) {
	b.quota = min(1, float64(runtime.NumCPU())/float64(b.workers()))
	b.wan, err = netns.NewWAN(b.net.Hosts, float64(s.BitsPerSecond)/8, s.Latency, func(int) bool { return false })
	return err
}

// measureRounds is measure for slow links. The worker that waits least in a round is the last to arrive, and waits only for the links.
func (r *run) measureRounds(tr trace, s *sample, b *bed, t *timing) error {
	var waits []float64
	for n := 1; n <= s.submitted.Steps; n++ {
		if len(tr.waits[n]) == t.Workers {
			waits = append(waits, slices.Min(tr.waits[n]))
		}
	}
	if len(waits) < sampleRounds || r.sha256 == "" {
		return fmt.Errorf("the trace has %d rounds of all workers, and the model the hash %q", len(waits), r.sha256)
	}
	round := bench.Median(waits[sampleRounds/2:])
	for _, wait := range waits[:sampleRounds/2] {
		t.WarmUp += max(0, wait-round)
	}
	steps, epochs := s.full.Length()
	perEpoch, length := s.full.StepsPerEpoch(), max(s.full.Plan.LocalSteps(), 1)
	rounds := steps/perEpoch*((perEpoch+length-1)/length) + (steps%perEpoch+length-1)/length
	t.Waiting = round * float64(rounds) / float64(steps)
	t.Step, t.Ring, t.SHA256 = t.Alone+t.Waiting, t.Waiting, r.sha256
	// An evaluation waits for the links about as long as a round.
	t.Evaluation = float64(tr.lastEvaluation/b.dilation(s.cores)*s.evaluations(tr.firstEvaluation > 0)) + float64(epochs)*round/t.ThreadLoss
	t.Start = r.computing.Sub(r.submitted).Seconds() - tr.firstEvaluation
	t.Delivery = max(0, r.succeeded.Sub(r.committed).Seconds()-tr.lastEvaluation)
	return nil
}
