package allreduce

import (
	"math/bits"
	"testing"
)

// TestLeapsSum plays the rounds. All ranks do the same, so it counts the ranks that a vector and a remainder cover.
func TestLeapsSum(t *testing.T) {
	for size := 2; size <= 1000; size++ {
		vector, remainder := 1, 0
		for d := 1; d < size; d *= 2 {
			l, comes := doublingRoundAt(d, size), 0
			if vector != d || l.remainder && remainder == 0 {
				t.Fatalf("size %d: %+v with a vector of %d ranks and a remainder of %d", size, l, vector, remainder)
			}
			if l.remainder {
				comes = remainder
			}
			if l.extends {
				remainder, comes = vector+comes, 0
			}
			if l.vector {
				comes += vector
			}
			vector += comes
		}
		if rounds := len(doubling(size, 1)); vector != size || rounds != bits.Len(uint(size-1)) {
			t.Errorf("size %d: the sum covers %d ranks after %d rounds", size, vector, rounds)
		}
	}
}
