package balance

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
)

// ring returns ranks with these speeds, equal shares of the lanes, and room for a multiple of them.
func ring(lanes, room int, speeds []float64) []Rank {
	ranks := make([]Rank, len(speeds))
	for lane := range lanes {
		r := lane % len(ranks)
		ranks[r] = Rank{append(ranks[r].Lanes, lane), ranks[r].Room + room, speeds[r]}
	}
	return ranks
}

// chats returns log-normal lengths with a median of 250 tokens, truncated to 1024.
func chats(rng *rand.Rand, n int) []float64 {
	costs := make([]float64, n)
	for i := range costs {
		costs[i] = min(math.Ceil(250*math.Exp(0.8*rng.NormFloat64())), 1024)
	}
	return costs
}

func TestDivisionIsValid(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for range 500 {
		speeds := make([]float64, 1+rng.IntN(9))
		for r := range speeds {
			speeds[r] = math.Exp(2 * rng.NormFloat64())
		}
		lanes := len(speeds) + rng.IntN(30)
		ranks := ring(lanes, 1+rng.IntN(2), speeds)
		d, costs := New(ranks), chats(rng, lanes)
		clear(costs[rng.IntN(2*lanes)/2:]) // the last step of an epoch
		d.Divide(chats(rng, lanes))
		got := d.Divide(costs)
		if fresh := New(ranks).Divide(costs); !slices.EqualFunc(got, fresh, slices.Equal) {
			t.Fatalf("%v after another step, but %v at first", got, fresh)
		}
		for r, own := range got {
			if len(own) < 1 || len(own) > ranks[r].Room || !slices.IsSorted(own) {
				t.Fatalf("rank %d with room for %d has lanes %v", r, ranks[r].Room, own)
			}
		}
		all := slices.Sorted(slices.Values(slices.Concat(got...)))
		if len(all) != lanes || len(slices.Compact(all)) != lanes {
			t.Fatalf("%v does not have each of %d lanes once", got, lanes)
		}
		if moved, fixed := d.Time(got, costs), d.Time(d.fixed, costs); moved > fixed {
			t.Fatalf("the step takes %v, but %v with fixed lanes", moved, fixed)
		}
	}
}

// With 128 chats in a step, ranks compute for at least 90 % of the time. With fixed lanes they
// compute for little more than half of it.
func TestRanksFinishTogether(t *testing.T) {
	equal := func(n int) []float64 { return slices.Repeat([]float64{1}, n) }
	for name, speeds := range map[string][]float64{
		"32 ranks":            equal(32),
		"31 ranks":            equal(31),
		"4 at half the speed": append(equal(28), 0.5, 0.5, 0.5, 0.5),
		"8 unequal ranks":     {1, 1, 1.5, 2, 0.7, 1, 0.4, 1.2},
	} {
		rng, d := rand.New(rand.NewPCG(3, 4)), New(ring(128, 2, speeds))
		var ideal, moved, fixed float64
		for range 100 {
			costs := chats(rng, 128)
			ideal += sum(costs) / sum(speeds)
			moved += d.Time(d.Divide(costs), costs)
			fixed += d.Time(d.fixed, costs)
		}
		t.Logf("%s: efficiency %.3f, with fixed lanes %.3f", name, ideal/moved, ideal/fixed)
		if ideal/moved < 0.9 {
			t.Errorf("%s: efficiency %.3f, want at least 0.9", name, ideal/moved)
		}
	}
}

func sum(values []float64) (total float64) {
	for _, v := range values {
		total += v
	}
	return total
}

func TestDivideAllocatesNothing(t *testing.T) {
	d, costs := New(ring(16, 2, []float64{1, 2, 3})), chats(rand.New(rand.NewPCG(5, 6)), 16)
	if n := testing.AllocsPerRun(10, func() { d.Divide(costs) }); n != 0 {
		t.Errorf("Divide allocates %v times", n)
	}
}
