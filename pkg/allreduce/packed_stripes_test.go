package allreduce_test

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockstep-ml/lockstep/internal/numerics/bitpack"
	"github.com/lockstep-ml/lockstep/internal/testing/alloctest"
	"github.com/lockstep-ml/lockstep/internal/testing/simnet"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/allreduce"
)

// longPacked is the length of a packed vector whose stripes differ in length, and whose last block is incomplete.
const longPacked = 1<<17 + 77

// packedStriped returns rings that sum packed vectors of longPacked numbers in stripes.
func packedStriped(t *testing.T, size int, first allreduce.HubOptions) []*allreduce.Ring {
	t.Helper()
	rs := striped(t, size, first)
	sumTerms(t, rs, 1, 6, 4)
	for _, r := range rs {
		r.PackInStripes(longPacked)
	}
	return rs
}

// Each sum completes the one before, whichever of them is striped.
func TestPackedStripesKeepTheBits(t *testing.T) {
	const withExact = 1<<17 + 128 + 1
	for _, size := range []int{2, 3, 5} {
		rs := packedStriped(t, size, allreduce.HubOptions{})
		var v [][][]int32
		var want [][]int32
		for i, n := range []int{longPacked, longPacked, 1000, longPacked, 0, longPacked, longPacked} {
			own, sum := denseTerms(size, n, 6+i)
			v, want = append(v, own), append(want, sum)
		}

		together(t, size, func(rank int) (err error) {
			r, last, exact := rs[rank], len(v)-1, []int32{1_000_001}
			r.PackInStripes(withExact)
			for i := range last {
				err = errors.Join(err, r.StartPacked(t.Context(), v[i][rank], 4))
				if i > 0 && !slices.Equal(v[i-1][rank], want[i-1]) {
					t.Errorf("rank %d of %d: sum %d differs", rank, size, i-1)
				}
			}
			err = errors.Join(err, sumKnown(t, r, long), r.SumPackedWith(t.Context(), v[last][rank], 4, exact))
			if !slices.Equal(v[last-1][rank], want[last-1]) || !slices.Equal(v[last][rank], want[last]) || exact[0] != int32(size)*1_000_001 {
				t.Errorf("rank %d of %d: the last sums differ", rank, size)
			}
			return err
		})
	}
}

// denseTerms is terms for a width of 4, without the zeros.
func denseTerms(size, n, top int) (all [][]int32, sum []int32) {
	all, _ = terms(size, 2*n, top, 4)
	sum = make([]int32, n)
	for rank := range all {
		all[rank] = all[rank][:n]
		for i, x := range all[rank] {
			sum[i] += x
		}
	}
	bitpack.Round(sum, 4)
	return all, sum
}

func TestPackedStripesAreTriedOnFastLinks(t *testing.T) {
	for _, c := range []struct {
		size          int
		latency       time.Duration
		allowed, want bool
	}{{2, time.Microsecond, true, true}, {4, time.Microsecond, true, true}, {2, time.Microsecond, false, false}, {2, time.Millisecond, true, false}} {
		synctest.Test(t, func(t *testing.T) {
			opts := inMemory(t, allreduce.HubOptions{})
			opts.Dialer = &memoryNetwork{Port: simnet.New(c.latency).Port("host"), host: "host"}
			rs := ringsOver(t, c.size, opts, allreduce.Options{})
			for _, r := range rs {
				if c.allowed {
					r.AllowPackedStripes()
				}
			}
			for range 18 { // through all trials
				sumTerms(t, rs, longPacked, 6, 4)
			}
			if got := rs[0].TriedStripes(longPacked); got != c.want {
				t.Errorf("%+v: tried stripes: %t", c, got)
			}
		})
	}
}

func TestPackedStripesAreTriedIfPackingIsTheLimit(t *testing.T) {
	rs := striped(t, 2, allreduce.HubOptions{})
	for range 50 { // long enough for a coarse clock
		sumTerms(t, rs, longPacked, 6, 4)
	}
	if r := rs[0]; !r.CoreMayLimit(4) || r.CoreMayLimit(20) {
		t.Errorf("stripes are tried if a quarter of the time is packing: %t; if a twentieth is: %t", r.CoreMayLimit(4), r.CoreMayLimit(20))
	}
}

func TestLossOfAPackedStripe(t *testing.T) {
	for stripe := range allreduce.Stripes(long) {
		l := &lines{most: 100}
		rs := packedStriped(t, 3, allreduce.HubOptions{Dialer: l})
		together(t, len(rs), func(rank int) error { return rs[rank].StartPacked(t.Context(), make([]int32, longPacked), 4) })
		l.conns[1+stripe].Close()
		for rank, err := range all(rs, func(r *allreduce.Ring) error { return r.SumPacked(t.Context(), make([]int32, longPacked), 4) }) {
			if !errors.As(err, new(*allreduce.NeighbourError)) || errors.Is(err, allreduce.ErrTimeout) {
				t.Errorf("without stripe %d: rank %d: %v, want the loss of a neighbour", stripe, rank, err)
			}
			if sumKnown(t, rs[rank], 1) == nil {
				t.Errorf("without stripe %d: the ring of rank %d is not broken", stripe, rank)
			}
		}
	}
}

func TestPackedStripesAllocateNothing(t *testing.T) {
	if tier.Race() {
		t.Skip("the race detector allocates")
	}
	rs, ctx := packedStriped(t, 2, allreduce.HubOptions{}), t.Context()
	v, _ := denseTerms(2, longPacked, 4)
	done := make(chan error)
	other := func() { done <- rs[1].SumPacked(ctx, v[1], 4) }
	n := alloctest.PerRun(20, func() {
		go other()
		if err := errors.Join(rs[0].SumPacked(ctx, v[0], 4), <-done); err != nil {
			t.Fatal(err)
		}
	})
	if n != 0 {
		t.Errorf("a sum allocates %v times", n)
	}
}
