package quant

import (
	"math"
	"testing"

	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// The typical block of a lane gets the levels of its width, whatever zeros, tiny blocks and outliers are beside it, and nothing is clipped.
func TestRange(t *testing.T) {
	eng, err := tensor.New(tensor.Config{Threads: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer eng.Close()
	x := make([]float32, 20_000)
	for i := range x[:10_000] {
		x[i] = float32(math.Sin(float64(i)))
	}
	for i := range x[16_000:] {
		x[16_000+i] = 1e-20
	}
	for _, c := range []struct {
		width   int
		outlier float32
		levels  float64 // of 1
	}{{4, 0, 4}, {8, 0, 64}, {4, 1000, 4}, {8, 1 << 15, 8}} {
		x[0] = c.outlier
		unit := Unit(float64(Range(eng, x, c.width, 64)), c.width, 64)
		if math.Abs(c.levels*unit-1) > 0.1 || float64(c.outlier)/unit > Limit {
			t.Errorf("%+v: 1 is %.1f units", c, 1/unit)
		}
	}
}
