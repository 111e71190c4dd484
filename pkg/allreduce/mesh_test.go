package allreduce_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockstep-ml/lockstep/internal/numerics/bitpack"
	"github.com/lockstep-ml/lockstep/pkg/allreduce"
)

const distantDelay = 25 * time.Millisecond

// multiples returns n small numbers, times a factor.
func multiples(n, factor int) []int32 {
	v := make([]int32, n)
	for i := range v {
		v[i] = int32((i%37 - 18) * factor)
	}
	return v
}

// exchangeKnown does a short sum, packed sums of some buckets of n numbers, and an all-gather of unequal parts.
func exchangeKnown(t *testing.T, r *allreduce.Ring, buckets, n int) error {
	err, total := sumKnown(t, r, 5), r.Size()*(r.Size()+1)/2
	v, exact, want := multiples(buckets*n, r.Rank()+1), multiples(70, r.Rank()+1), multiples(buckets*n, total)
	for i := range buckets - 1 {
		err = errors.Join(err, r.StartPacked(t.Context(), v[i*n:][:n], 4))
	}
	err = errors.Join(err, r.SumPackedWith(t.Context(), v[len(v)-n:], 4, exact))
	var parts, gathered [][]int32
	for rank := range r.Size() {
		parts, gathered = append(parts, make([]int32, 3*rank)), append(gathered, multiples(3*rank, rank))
	}
	copy(parts[r.Rank()], gathered[r.Rank()])
	if err = errors.Join(err, r.Gather(t.Context(), parts)); err != nil {
		return err
	}
	if bitpack.Round(want, 4); !slices.Equal(v, want) || !slices.Equal(exact, multiples(70, total)) || !slices.EqualFunc(parts, gathered, slices.Equal) {
		return fmt.Errorf("rank %d of %d has wrong results", r.Rank(), r.Size())
	}
	return nil
}

// timeExchanges returns the mean time of some calls of exchangeKnown on all ranks.
func timeExchanges(t *testing.T, rs []*allreduce.Ring, times, buckets, n int) time.Duration {
	began := time.Now()
	together(t, len(rs), func(rank int) (err error) {
		for range times {
			err = errors.Join(err, exchangeKnown(t, rs[rank], buckets, n))
		}
		return err
	})
	return time.Since(began) / time.Duration(times)
}

// Distant ranks need four rounds for a short sum, a packed sum and an all-gather. Near ones keep their shortcuts.
func TestRoundsOfAMesh(t *testing.T) {
	for _, c := range []struct {
		size, rounds int
		delay        time.Duration
	}{{4, 4, distantDelay}, {7, 4, distantDelay}, {8, 4, distantDelay}, {8, 12, time.Millisecond}} {
		synctest.Test(t, func(t *testing.T) {
			rs := cluster(t, c.size, gigabit, c.delay)
			timeExchanges(t, rs, 7, 2, 640) // the ranks choose their algorithms
			if got := int(timeExchanges(t, rs, 1, 1, 640) / c.delay); got != c.rounds {
				t.Errorf("%d ranks at %s wait for %d rounds, want %d", c.size, c.delay, got, c.rounds)
			}
		})
	}
}

func TestMeshFormsAfterALateRank(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rs := cluster(t, 8, gigabit, distantDelay)
		if err := errors.Join(all(rs, func(r *allreduce.Ring) error {
			if r.Rank() == 0 {
				time.Sleep(4 * distantDelay)
			}
			return r.SumPacked(t.Context(), multiples(64, 1), 4)
		})...); err != nil {
			t.Fatal(err)
		}
		timeExchanges(t, rs, 7, 2, 640)
		if got := timeExchanges(t, rs, 1, 1, 640) / distantDelay; got != 4 {
			t.Errorf("the ranks wait for %d rounds, want 4", got)
		}
	})
}

// Buckets of four segments follow each other, so two waves fill the window of every link.
func TestFullWindowsInAMesh(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { timeExchanges(t, cluster(t, 4, gigabit, distantDelay), 1, 10, 1<<18) })
}

func TestLossInAMesh(t *testing.T) {
	const size = 4
	for victim := range size {
		synctest.Test(t, func(t *testing.T) {
			rs := cluster(t, size, gigabit, distantDelay)
			timeExchanges(t, rs, 1, 8, 64)
			for rank, err := range all(rs, func(r *allreduce.Ring) (err error) {
				if r.Rank() != victim {
					err = r.SumPacked(t.Context(), multiples(64, 1), 4)
				}
				return errors.Join(err, r.CloseLink())
			}) {
				if rank != victim && (!errors.As(err, new(*allreduce.NeighbourError)) || errors.Is(err, allreduce.ErrTimeout)) {
					t.Errorf("without rank %d: rank %d: %v, want the loss of a neighbor, before any timeout", victim, rank, err)
				}
			}
		})
	}
}
