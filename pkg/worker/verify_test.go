package worker

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/perf/timeline"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// verdict describes the result of a comparison.
func verdict(err error) string {
	wrong, ok := errors.AsType[*mismatchError](err)
	switch {
	case err == nil:
		return ""
	case !ok:
		return err.Error()
	case wrong.outvoted:
		return fmt.Sprint("outvoted ", wrong.message("").GetMismatch().SuspectWorkerIds)
	}
	return fmt.Sprint("suspects ", wrong.message("").GetMismatch().SuspectWorkerIds)
}

// verifyStep verifies a step in which, as with batch_norm, every gradient depends on a sum over all
// ranks. The faulty rank errs in the passes for which wrong is true; pass -1 is the all-reduce
// of the gradient, and pass -2 the sum before it.
func verifyStep(t *testing.T, size, faulty int, wrong func(pass int) bool) []string {
	shared := &simRing{broken: make(chan struct{})}
	var members []*pb.Member
	for rank := range size {
		shared.members = append(shared.members, fmt.Sprint("w", rank))
		members = append(members, &pb.Member{WorkerId: shared.members[rank], Lanes: []int32{int32(rank)}})
	}
	verdicts := make([]string, size)
	var ranks sync.WaitGroup
	for rank := range size {
		process, _ := (&simWorker{}).newProcess()
		g := &generation{rank: rank, members: members, ring: &simSeat{shared, rank, process}, replica: &replica{}, task: &task{}, times: timeline.New()}
		v, pass, gradient := g.verifierIn(t.Context()), 0, []int32{0}
		share := v.Sharing(func(words []int32) error {
			err := g.ring.SumInt32(t.Context(), words)
			if wrong(-2) {
				words[0]++ // on all ranks alike
			}
			return err
		})
		compute := func(offset int) error {
			lanes := g.lanesAt(offset)
			words := []int32{int32(10 * lanes[0])}
			if rank == faulty && wrong(pass) {
				words[0]++
			}
			pass++
			err := share(words)
			gradient[0] = words[0] + int32(lanes[0])
			v.Stats(gradient, true)
			return err
		}
		ranks.Go(func() {
			err := errors.Join(v.Begin(true, compute), compute(0), g.ring.SumInt32(t.Context(), gradient))
			if wrong(-1) {
				gradient[0] ^= math.MinInt32 // on all ranks alike
			}
			verdicts[rank] = verdict(errors.Join(err, g.withSuspects(v.Compare("it", compute))))
		})
	}
	ranks.Wait()
	return verdicts
}

func TestVerificationFindsTheFaultyRank(t *testing.T) {
	for size := 1; size <= 5; size++ {
		for faulty := range size {
			found := fmt.Sprintf("outvoted [w%d]", faulty)
			all := fmt.Sprint("suspects ", []string{"w0", "w1", "w2", "w3", "w4"}[:size])
			for _, c := range []struct {
				name  string
				wrong func(pass int) bool
				want  string
			}{
				{"never", func(int) bool { return false }, ""},
				{"once as checker", func(pass int) bool { return pass == 0 }, found},
				{"once as owner", func(pass int) bool { return pass == 1 }, found},
				{"always", func(pass int) bool { return pass >= 0 }, []string{"", all, found}[min(size-1, 2)]},
				{"in the all-reduce", func(pass int) bool { return pass == -1 }, all},
				{"in a sum within the step", func(pass int) bool { return pass == -2 }, all},
			} {
				if got := verifyStep(t, size, faulty, c.wrong); !slices.Equal(got, slices.Repeat([]string{c.want}, size)) {
					t.Errorf("rank %d of %d errs %s: %q, want %q", faulty, size, c.name, got, c.want)
				}
			}
		}
	}
}

func TestVerificationSamples(t *testing.T) {
	for fraction, want := range map[float64]int{0: 0, 0.01: 12, 0.5: 526, 1: 1050} {
		g := &generation{members: make([]*pb.Member, 2), replica: &replica{}, task: &task{verify: fraction, span: span{Epochs: 1, StepsPerEpoch: 1050, Steps: 1050}}}
		got := 0
		for g.replica.at.Step = range 1050 {
			if g.verifies(1) {
				got++
			}
		}
		if got != want {
			t.Errorf("verify %v: %d of 1050 steps, want %d", fraction, got, want)
		}
	}
}
