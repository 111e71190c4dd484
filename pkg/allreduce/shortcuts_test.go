package allreduce_test

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockstep-ml/lockstep/pkg/allreduce"
)

// far connects rings whose ranks do not share memory, as if each had a machine of its own.
func far(t *testing.T, size int) ([]*allreduce.Conn, []*allreduce.Ring) {
	t.Helper()
	conns := connect(t, newPeers(t, size, allreduce.HubOptions{NoSharedMemory: true}, plain), 1, plain)
	rs := make([]*allreduce.Ring, size)
	for i, c := range conns {
		r, err := c.Ring(allreduce.Options{SegmentBytes: 64, Window: 2, StepTimeout: patient})
		if err != nil {
			t.Fatal(err)
		}
		rs[i] = r
	}
	return conns, rs
}

// sumKnown sums n numbers that differ by rank.
func sumKnown(t *testing.T, r *allreduce.Ring, n int) error {
	v := make([]int32, n)
	for i := range v {
		v[i] = int32((r.Rank() + 1) * (i + 1) << 20) // the sums wrap around
	}
	if err := r.SumInt32(t.Context(), v); err != nil {
		return err
	}
	for i, got := range v {
		if want := int32(r.Size() * (r.Size() + 1) / 2 * (i + 1) << 20); got != want {
			return fmt.Errorf("number %d of %d is %d, want %d", i, n, got, want)
		}
	}
	return nil
}

// TestHalving: vectors that are doubled and vectors that are halved, for powers of two and other sizes.
func TestHalving(t *testing.T) {
	for _, size := range []int{4, 5, 6, 7, 8, 11} {
		conns, rs := far(t, size)
		err := errors.Join(all(rs, func(r *allreduce.Ring) error {
			for _, n := range []int{1, 3, size, 1001, 2048, 2049, 3001} {
				if err := sumKnown(t, r, n); err != nil { // connects the shortcuts
					return err
				}
				if err := r.UseAlternative(n); err != nil {
					return err
				}
				before, times := r.Sent(), 3
				for range times {
					if err := sumKnown(t, r, n); err != nil {
						return err
					}
				}
				planned := 0
				for _, bytes := range allreduce.Halving(r.Rank(), size, n) {
					planned += times * bytes
				}
				if sent := r.Sent() - before; sent != int64(planned) {
					return fmt.Errorf("%d bytes were sent, %d planned", sent, planned)
				}
			}
			return nil
		})...)
		if err != nil {
			t.Errorf("%d ranks: %v", size, err)
		}
		closeConns(t, conns)
	}
}

// TestChoiceOfTheWay: while both ways are tried, and after it, all sums are right.
func TestChoiceOfTheWay(t *testing.T) {
	for size := 2; size <= 6; size++ {
		conns, rs := far(t, size)
		for _, err := range all(rs, func(r *allreduce.Ring) error {
			for i := range 20 {
				if err := sumKnown(t, r, 100+i%2); err != nil {
					return err
				}
			}
			return nil
		}) {
			if err != nil {
				t.Errorf("%d ranks: %v", size, err)
			}
		}
		closeConns(t, conns)
	}
}

// TestLossWhileHalving: whichever rank vanishes, the sums of all others end at once with an
// error that names a neighbour.
func TestLossWhileHalving(t *testing.T) { testLossOnShortcuts(t, 2100) }

func TestLossWhileDoubling(t *testing.T) { testLossOnShortcuts(t, 10) }

func testLossOnShortcuts(t *testing.T, n int) {
	const size = 5
	for victim := range size {
		conns, rs := far(t, size)
		errs := all(rs, func(r *allreduce.Ring) error {
			if err := errors.Join(sumKnown(t, r, n), r.UseAlternative(n)); err != nil {
				return err
			}
			if r.Rank() == victim {
				return conns[victim].Close()
			}
			err := sumKnown(t, r, n)
			return errors.Join(err, conns[r.Rank()].Close())
		})
		for rank, err := range errs {
			var lost *allreduce.NeighbourError
			if rank != victim && (!errors.As(err, &lost) || errors.Is(err, allreduce.ErrTimeout)) {
				t.Errorf("without rank %d: rank %d: %v, want the loss of a neighbour, before any timeout", victim, rank, err)
			}
		}
		closeConns(t, conns)
	}
}

// TestUnreachableRank: if one rank cannot call another that is not its neighbour, all sums go
// round the ring.
func TestUnreachableRank(t *testing.T) { synctest.Test(t, testUnreachableRank) }

func testUnreachableRank(t *testing.T) {
	const size = 4
	peers := newPeers(t, size, inMemory(t, allreduce.HubOptions{ConnectTimeout: 300 * time.Millisecond}), plain)
	together(t, size, func(rank int) error {
		m := membership(peers, 1, rank)
		if rank == 0 {
			m.Members[2].Address = "host:0" // where nobody listens
		}
		conn, err := peers[rank].hub.Join(t.Context(), m, plain)
		if err != nil {
			return err
		}
		r, err := conn.Ring(allreduce.Options{})
		if err != nil {
			return err
		}
		for range 10 {
			err = errors.Join(err, sumKnown(t, r, 10))
		}
		if r.UseAlternative(10) == nil {
			err = errors.Join(err, errors.New("there are shortcuts"))
		}
		return errors.Join(err, conn.Close())
	})
}
