package worker

import (
	"fmt"
	"slices"
	"sync"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/perf/timeline"
	"github.com/lockstep-ml/lockstep/internal/trainer/trainloop"
	"github.com/lockstep-ml/lockstep/internal/transport/overlap"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// dividedToy is a learner whose update has a part for each rank. It errs in the calls of Compute for which wrong is true.
type dividedToy struct {
	*toy
	parts [][]int32
	calls int
	wrong func(call int) bool
}

func (d *dividedToy) Settle() (nn.Outcome, error) { return nn.Outcome{}, nil }

func (d *dividedToy) Directions(ranks int) []nn.Directions {
	d.parts = slices.Collect(slices.Chunk(make([]int32, 2*ranks), 2))
	return []nn.Directions{d}
}

func (d *dividedToy) Parts() [][]int32 { return d.parts }

func (d *dividedToy) Compute(rank int) error {
	if d.parts[rank][1] = int32(rank + 1); d.wrong(d.calls) {
		d.parts[rank][1] += 100
	}
	d.calls++
	return nil
}

// exchangeUpdates returns the verdicts of the ranks on one divided update.
func exchangeUpdates(t *testing.T, size, faulty int, checking bool, wrong func(call int) bool) []string {
	shared := &simRing{broken: make(chan struct{})}
	var members []*pb.Member
	for rank := range size {
		shared.members = append(shared.members, fmt.Sprint("w", rank))
		members = append(members, &pb.Member{WorkerId: shared.members[rank]})
	}
	verdicts := make([]string, size)
	var ranks sync.WaitGroup
	for rank := range size {
		process, _ := (&simWorker{}).newProcess()
		g := &generation{rank: rank, members: members, ring: &simSeat{shared, rank, process}, replica: &replica{}, task: &task{}, times: timeline.New()}
		l := &dividedToy{toy: newToy(size, func(string) {}), wrong: func(call int) bool { return rank == faulty && wrong(call) }}
		empty := trainloop.Source{Read: func([]int, int) (*nn.Batch, error) { return &nn.Batch{}, nil }}
		loop := trainloop.New(l, nil, empty)
		loop.Neighbors[0] = empty
		ranks.Go(func() {
			pipeline := overlap.New(t.Context(), g.ring, l, g.times, nil)
			defer pipeline.Close()
			loop.Join(pipeline, g.verifierIn(t.Context()), g.times)
			_, err := loop.Attempt(1, checking)
			verdicts[rank] = verdict(g.withSuspects(err))
		})
	}
	ranks.Wait()
	return verdicts
}

// A rank whose gradients are right, and whose part of the update is not, is found in a step that is verified.
func TestVerificationFindsWrongUpdates(t *testing.T) {
	for size := 2; size <= 4; size++ {
		for faulty := range size {
			found := fmt.Sprintf("outvoted [w%d]", faulty)
			for _, c := range []struct {
				name     string
				checking bool
				wrong    func(call int) bool
				want     string
			}{
				{"never", true, func(int) bool { return false }, ""},
				{"unverified", false, func(int) bool { return true }, ""},
				{"once as checker", true, func(call int) bool { return call == 0 }, found},
				{"once as owner", true, func(call int) bool { return call == 1 }, found},
				{"always", true, func(int) bool { return true }, []string{"suspects [w0 w1]", found}[min(size-2, 1)]},
			} {
				if got := exchangeUpdates(t, size, faulty, c.checking, c.wrong); !slices.Equal(got, slices.Repeat([]string{c.want}, size)) {
					t.Errorf("rank %d of %d errs %s: %q, want %q", faulty, size, c.name, got, c.want)
				}
			}
		}
	}
}
