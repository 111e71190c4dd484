package allreduce_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/lockstep-ml/lockstep/internal/numerics/bitpack"
	"github.com/lockstep-ml/lockstep/internal/testing/linktest"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/internal/transport/ringlink"
	"github.com/lockstep-ml/lockstep/pkg/allreduce"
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

// The second vector stays exact, wherever the first one ends.
func TestPackedSumsWithExactWords(t *testing.T) {
	for _, size := range []int{2, 5, 8} {
		conns, rs := far(t, size)
		for _, n := range [][2]int{{0, 5}, {1, 1}, {64, 64}, {1000, 3000}, {200_003, 70}} {
			for range 2 { // both algorithms are tried
				v, rounded := terms(size, n[0], 6, 4)
				exact, sum := terms(size, n[1], 32, 32)
				errs := all(rs, func(r *allreduce.Ring) error { return r.SumPackedWith(t.Context(), v[r.Rank()], 4, exact[r.Rank()]) })
				for rank, err := range errs {
					if err != nil || !slices.Equal(v[rank], rounded) || !slices.Equal(exact[rank], sum) {
						t.Fatalf("rank %d of %d has other sums of %v numbers: %v", rank, size, n, err)
					}
				}
			}
		}
		closeConns(t, conns)
	}
}

// Any sum completes the one that was started before it, whatever the lengths and the algorithms of the two.
func TestStartedSums(t *testing.T) {
	for _, size := range []int{5, 6, 8} { // from 6 on, the ring has more rounds than halving can overlap
		t.Run(fmt.Sprint(size), func(t *testing.T) { testStartedSums(t, size) })
	}
}

func testStartedSums(t *testing.T, size int) {
	lengths := []int{1000, 200_001, 70_000, 0, 1000, 70_000, 1000, 70_000}
	conns, rs := far(t, size)
	defer closeConns(t, conns)
	sumTerms(t, rs, 1, 6, 4)
	for i, complete := range []func(*allreduce.Ring) error{
		func(r *allreduce.Ring) error { return sumKnown(t, r, 10) },
		func(r *allreduce.Ring) error { return r.SumFloat32(t.Context(), make([]float32, 3)) },
		func(r *allreduce.Ring) error { return r.SumPacked(t.Context(), make([]int32, 5), 8) },
	} {
		v, want := make([][][]int32, len(lengths)), make([][]int32, len(lengths))
		for j, n := range lengths {
			v[j], want[j] = terms(size, n, 6, 4)
		}
		if err := errors.Join(all(rs, func(r *allreduce.Ring) error {
			r.PackByRing(70_000)
			err := errors.Join(r.PackByHalving(1000), r.PackByHalving(200_001))
			for j := 0; j <= len(v) && err == nil; j++ {
				if j < len(v) {
					err = r.StartPacked(t.Context(), v[j][r.Rank()], 4)
				} else {
					err = complete(r)
				}
				if j > 0 && !slices.Equal(v[j-1][r.Rank()], want[j-1]) {
					t.Errorf("case %d: rank %d has another sum of vector %d", i, r.Rank(), j-1)
				}
			}
			return err
		})...); err != nil {
			t.Fatal(err)
		}
	}
}

func TestPackedSumsAllocateNothing(t *testing.T) {
	const size, n, runs = 3, 100_000, 5
	rs := rings(t, linktest.Ring(size), allreduce.Options{})
	v := make([]int32, 2*n*size)
	step := func(r *allreduce.Ring) {
		own := v[2*n*r.Rank():][:2*n]
		for i := range own {
			own[i] = int32(i % 100)
		}
		if err := errors.Join(r.StartPacked(t.Context(), own[:n], 4), r.SumPacked(t.Context(), own[n:], 4)); err != nil {
			t.Error(err)
		}
	}
	all(rs, func(r *allreduce.Ring) error {
		for range 20 { // the buffers of the links grow
			step(r)
		}
		if r.Rank() > 0 {
			for range 1 + runs {
				step(r)
			}
		} else if got := testing.AllocsPerRun(runs, func() { step(r) }); got > 0 && !tier.Race() {
			t.Errorf("%v allocations", got)
		}
		return nil
	})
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
				for operation := range uint64(2) {
					synctest.Test(t, func(t *testing.T) { killPacked(t, size, victim, round, operation) })
				}
			})
		}
	}
}

// killPacked kills a rank in one of two sums that travel at once.
func killPacked(t *testing.T, size, victim, round int, operation uint64) {
	links := linktest.Ring(size)
	links[victim].Fault = func(h ringlink.Header) error {
		if h.Operation == operation && int(h.Round) == round && h.Segment == 1 {
			return errKilled
		}
		return nil
	}
	v, want := terms(size, 200_000, 6, 4)
	errs := all(rings(t, links, allreduce.Options{}), func(r *allreduce.Ring) error {
		const half = 1562 * bitpack.Block
		err := r.StartPacked(t.Context(), v[r.Rank()][:half], 4)
		if err == nil {
			err = r.SumPacked(t.Context(), v[r.Rank()][half:], 4)
		}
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
		h := ringlink.Header{Elements: 128, Kind: ringlink.Packed, Bytes: uint32(len(payload))}
		if err := links[1].Send(t.Context(), patient, h, payload); err != nil {
			t.Fatal(err)
		}
		r := rings(t, links, allreduce.Options{})[0]
		if err := r.SumPacked(t.Context(), make([]int32, 128), 1); err == nil {
			t.Error("a width of 1 is accepted")
		}
		if err := r.SumPacked(t.Context(), make([]int32, 128), 8); !errors.Is(err, ringlink.ErrFrame) {
			t.Errorf("% x: %v, want ErrFrame", payload, err)
		}
	}
}
