package layer

import (
	"math"
	"testing"
)

// No digit overflows, even if all lanes add the same extreme term, and the sum keeps its last bits.
func TestFixedSumsAreExact(t *testing.T) {
	const limit = 0x1p30
	for _, lanes := range []int{1, 4, 31, 32, 63, 64, 1024, 4095, 4096, 1 << 16} {
		_, width := fixedDigits(lanes)
		half := math.Ldexp(limit, -width) // of the first digit, so the second is as large as it can be
		for _, x := range []float64{limit - 0x1p-6, half, 3 * half, 1 + 0x1p-30, 0x1p-47, 0} {
			s, _ := newFixedSums(make([]int32, 32), 3, lanes, limit)
			for range lanes {
				s.add(0, x)
				s.add(1, -x)
				s.add(2, x+0x1p-60)
			}
			want := x * float64(lanes)
			if !s.valid() || s.sum(0) != want || s.sum(1) != -want || math.Abs(s.sum(2)-want) > float64(lanes)*s.rounding() {
				t.Errorf("%d times %x: %x, %x and %x; valid: %v", lanes, x, s.sum(0), s.sum(1), s.sum(2), s.valid())
			}
		}
	}
}

func TestFixedSumsReportTheirRange(t *testing.T) {
	for _, x := range []float64{4, -4, math.MaxFloat64, math.Inf(1), math.Inf(-1), math.NaN()} {
		s, _ := newFixedSums(make([]int32, 5), 1, 8, 4)
		if s.add(0, x); s.valid() {
			t.Errorf("%v counts as a term below 4", x)
		}
	}
}
