package allreduce_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/lockstep-ml/lockstep/internal/base/bitpack"
	"github.com/lockstep-ml/lockstep/pkg/allreduce"
	"github.com/lockstep-ml/lockstep/pkg/allreduce/linktest"
)

// terms returns the vector of every rank, and their sum rounded to a width. The second half is zero.
func terms(size, n, top, width int) (all [][]int32, sum []int32) {
	rng := rand.New(rand.NewPCG(1, uint64(n)))
	sum = make([]int32, n)
	for range size {
		v := make([]int32, n)
		for i := range (n + 1) / 2 {
			v[i] = int32(rng.Uint32()) >> (32 - top)
			sum[i] += v[i]
		}
		all = append(all, v)
	}
	bitpack.Round(sum, width)
	return all, sum
}

// sumTerms runs a packed sum on all ranks, and compares its result with that of one rank.
func sumTerms(t *testing.T, rs []*allreduce.Ring, n, top, width int) {
	t.Helper()
	v, want := terms(len(rs), n, top, width)
	for rank, err := range all(rs, func(r *allreduce.Ring) error { return r.SumPacked(t.Context(), v[r.Rank()], width) }) {
		if err != nil || !slices.Equal(v[rank], want) {
			t.Fatalf("rank %d of %d has another sum of %d numbers in %d bits: %v", rank, len(rs), n, width, err)
		}
	}
}

func TestPackedSumsDoNotDependOnRanks(t *testing.T) {
	for _, size := range []int{1, 2, 3, 8} {
		rs := rings(t, linktest.Ring(size), allreduce.Options{Window: 2})
		for _, n := range []int{0, 1, 63, 64*size + 1, 200_003} {
			sumTerms(t, rs, n, 4, 4)
			sumTerms(t, rs, n, 20, 8)
			sumTerms(t, rs, n, 32, 32)
		}
	}
	// More messages than the window, each as large as a message can be.
	sumTerms(t, rings(t, linktest.Ring(2), allreduce.Options{Window: 1}), 3<<20, 32, 32)
}

func TestPackedSumsByHalving(t *testing.T) {
	for _, size := range []int{4, 5, 7} {
		conns, rs := far(t, size)
		for range 8 { // both algorithms are tried
			sumTerms(t, rs, 1000, 6, 4)
		}
		for _, n := range []int{1, 600_001} {
			for _, r := range rs {
				if err := r.PackByHalving(n); err != nil {
					t.Fatal(err)
				}
			}
			sumTerms(t, rs, n, 6, 4)
		}
		closeConns(t, conns)
	}
}

// Zeros do not travel, and all ranks profit alike.
func TestPackedBytes(t *testing.T) {
	const size, n = 4, 1 << 19
	rs := rings(t, linktest.Ring(size), allreduce.Options{})
	sumTerms(t, rs, n, 4, 4)
	for _, r := range rs {
		// Sums of one, two and three terms have 4, 5 and 6 bits, and the result has 4, for three hops.
		if want := int64(n / 2 / size / bitpack.Block * (8*(4+5+6+3*4) + 3 + 3*2)); r.Sent() > want+100 || r.Sent() < want*9/10 {
			t.Errorf("rank %d sent %d bytes, want %d", r.Rank(), r.Sent(), want)
		}
	}
}

// Whichever rank dies in whichever round, every other one has the whole sum or names a neighbour.
func TestKillDuringPackedSum(t *testing.T) {
	const size = 3
	for victim := range size {
		for round := range 2 * (size - 1) {
			t.Run(fmt.Sprintf("rank=%d/round=%d", victim, round), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { killPacked(t, size, victim, round) })
			})
		}
	}
}

func killPacked(t *testing.T, size, victim, round int) {
	links := linktest.Ring(size)
	links[victim].Fault = func(h allreduce.Header) error {
		if int(h.Round) == round && h.Segment == 1 {
			return errKilled
		}
		return nil
	}
	v, want := terms(size, 100_000, 6, 4)
	errs := all(rings(t, links, allreduce.Options{}), func(r *allreduce.Ring) error {
		err := r.SumPacked(t.Context(), v[r.Rank()], 4)
		if err != nil {
			_ = links[r.Rank()].Close()
		}
		return err
	})
	for rank, err := range errs {
		var lost *allreduce.NeighbourError
		if rank == victim && !errors.Is(err, errKilled) || err == nil && !slices.Equal(v[rank], want) ||
			err != nil && (!errors.As(err, &lost) || errors.Is(err, allreduce.ErrTimeout)) {
			t.Errorf("rank %d: %v", rank, err)
		}
	}
}

func TestPackedSumRefusesOtherBytes(t *testing.T) {
	for _, payload := range [][]byte{{}, {5, 1, 2}, {0, 9}, {0, 1, 0}} {
		links := linktest.Ring(2)
		h := allreduce.Header{Elements: 128, Kind: allreduce.Packed, Bytes: uint32(len(payload))}
		if err := links[1].Send(t.Context(), patient, h, payload); err != nil {
			t.Fatal(err)
		}
		r := rings(t, links, allreduce.Options{})[0]
		if err := r.SumPacked(t.Context(), make([]int32, 128), 1); err == nil {
			t.Error("a width of 1 is accepted")
		}
		if err := r.SumPacked(t.Context(), make([]int32, 128), 8); !errors.Is(err, allreduce.ErrFrame) {
			t.Errorf("% x: %v, want ErrFrame", payload, err)
		}
	}
}
