package forecast

import (
	"math"
	"testing"
)

func TestNormalQuantile(t *testing.T) {
	for _, level := range []float64{0.01, 0.1, 0.25, 0.9, 0.975} {
		if got, want := normalQuantile(level), math.Sqrt2*math.Erfinv(2*level-1); math.Abs(got-want) > 0.015 {
			t.Errorf("normalQuantile(%v) = %v, want %v", level, got, want)
		}
	}
}
