package allreduce_test

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/lockstep-ml/lockstep/internal/testing/linktest"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/internal/transport/ringlink"
	"github.com/lockstep-ml/lockstep/pkg/allreduce"
)

// known returns parts of up to n numbers, one of them empty. Only that of a rank is filled in, or all for -1.
func known(size, n, own int) (parts [][]int32) {
	for rank := range size {
		part := make([]int32, n*((rank+2)%size)/size)
		for i := range part {
			if own < 0 || own == rank {
				part[i] = int32(100*i + rank + 1)
			}
		}
		parts = append(parts, part)
	}
	return parts
}

func gatherKnown(t *testing.T, r *allreduce.Ring, n int) error {
	parts := known(r.Size(), n, r.Rank())
	err := r.Gather(t.Context(), parts)
	if err == nil && !slices.EqualFunc(parts, known(r.Size(), n, -1), slices.Equal) {
		t.Errorf("rank %d of %d has other parts of up to %d numbers", r.Rank(), r.Size(), n)
	}
	return err
}

// Both algorithms deliver all parts, between sums, and every part reaches every rank only once.
func TestGather(t *testing.T) {
	for _, size := range []int{1, 2, 3, 4, 5, 7, 8} {
		conns, rs := far(t, size)
		sent := func() (bytes int64) {
			for _, r := range rs {
				bytes += r.Sent()
			}
			return bytes
		}
		for _, n := range []int{0, 9, 301} {
			for range 2 { // the algorithms take turns
				sumTerms(t, rs, 100, 6, 4)
				want := sent() + int64(4*(size-1)*len(slices.Concat(known(size, n, -1)...)))
				if err := errors.Join(all(rs, func(r *allreduce.Ring) error { return gatherKnown(t, r, n) })...); err != nil || sent() != want {
					t.Fatalf("%d ranks, %d numbers: %d bytes too many: %v", size, n, sent()-want, err)
				}
			}
		}
		if rs[0].Gather(t.Context(), make([][]int32, size+1)) == nil {
			t.Error("one part too many is accepted")
		}
		closeConns(t, conns)
	}
}

func TestGatherAllocatesNothing(t *testing.T) {
	const size, runs = 3, 5
	all(rings(t, linktest.Ring(size), allreduce.Options{}), func(r *allreduce.Ring) error {
		parts := known(size, 1000, r.Rank())
		step := func() {
			if err := r.Gather(t.Context(), parts); err != nil {
				t.Error(err)
			}
		}
		for range 20 { // the buffers of the links grow
			step()
		}
		if r.Rank() > 0 {
			for range 1 + runs {
				step()
			}
		} else if got := testing.AllocsPerRun(runs, step); got > 0 && !tier.Race() {
			t.Errorf("%v allocations", got)
		}
		return nil
	})
}

// Whichever rank dies in whichever round, every other one has all parts or names a neighbour.
func TestKillDuringGather(t *testing.T) {
	const size = 4
	for at := range size * (size - 1) {
		synctest.Test(t, func(t *testing.T) {
			links, victim := linktest.Ring(size), at%size
			links[victim].Fault = func(h ringlink.Header) error {
				if int(h.Round) == at/size && h.Block == 1 {
					return errKilled
				}
				return nil
			}
			for rank, err := range all(rings(t, links, allreduce.Options{SegmentBytes: 64, Window: 2}), func(r *allreduce.Ring) error {
				err := gatherKnown(t, r, 80)
				if err != nil {
					_ = links[r.Rank()].Close()
				}
				return err
			}) {
				if rank == victim && !errors.Is(err, errKilled) || err != nil && (!errors.As(err, new(*allreduce.NeighbourError)) || errors.Is(err, allreduce.ErrTimeout)) {
					t.Errorf("rank %d dies in round %d; rank %d: %v", victim, at/size, rank, err)
				}
			}
		})
	}
}

func TestGatherRefusesOtherLengths(t *testing.T) {
	links := linktest.Ring(2)
	if err := links[1].Send(t.Context(), patient, ringlink.Header{Elements: 3, Kind: ringlink.Gathered, Bytes: 4}, make([]byte, 4)); err != nil {
		t.Fatal(err)
	}
	if err := rings(t, links, allreduce.Options{})[0].Gather(t.Context(), [][]int32{{1}, {0, 0}}); !errors.Is(err, ringlink.ErrFrame) {
		t.Errorf("%v, want ErrFrame", err)
	}
}
