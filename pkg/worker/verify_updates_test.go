package worker

import (
	"fmt"
	"slices"
	"sync"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/base/timeline"
	"github.com/lockstep-ml/lockstep/internal/transport/overlap"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// dividedToy is a learner whose update has a part for each rank. It errs in the calls of Compute for which wrong is true.
type dividedToy struct {
	*toy
	exchange func(nn.Directions) error
	parts    [][]int32
	calls    int
	wrong    func(call int) bool
}

func (d *dividedToy) DivideUpdates(ranks int, exchange func(nn.Directions) error) {
	d.exchange, d.parts = exchange, slices.Collect(slices.Chunk(make([]int32, 2*ranks), 2))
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
		l := &dividedToy{toy: newToy(size, nil), wrong: func(call int) bool { return rank == faulty && wrong(call) }}
		s := &stepper{generation: g, ctx: t.Context(), checking: checking}
		ranks.Go(func() {
			defer overlap.New(t.Context(), g.ring, checkedLearner{g.verifier.tap.around(l), s}, g.times, nil).Close()
			verdicts[rank] = verdict(l.exchange(l))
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
