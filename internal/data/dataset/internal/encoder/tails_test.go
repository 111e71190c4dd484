package encoder

import (
	"math"
	"testing"

	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// skewed returns the fit of 1, 1.01, 1.01², …, which span four orders of magnitude.
func skewed(normalize string) (c shard.Column) {
	f := NumberFitter{Normalize: normalize}
	for i := range 1001 {
		f.AddAll([]float64{math.Pow(1.01, float64(i))})
	}
	f.Fit(&c, nil)
	return c
}

func TestTailsKeepOutliersApart(t *testing.T) {
	c := skewed(QuantileTails)
	e, last := NewTails(c), math.Inf(-1)
	if got := e.feature(math.Pow(1.01, 500)); got != 0 {
		t.Errorf("the median is encoded as %v", got)
	}
	for _, v := range []float64{-1e30, -c.High, 1, 1000, c.High, 10 * c.High, 1000 * c.High, math.MaxFloat64} {
		x := e.feature(v)
		if !(x > last+0.3) || math.Abs(x) > 1000 {
			t.Errorf("%v is encoded as %v, and the number before it as %v", v, x, last)
		}
		last = x
	}
}

func TestDecodeInvertsEncoders(t *testing.T) {
	tails, quantile, robust, standard := skewed(QuantileTails), skewed("quantile"), skewed("robust"), skewed("standard")
	for _, v := range []float64{1.5, 30, 2000, 20_000} {
		for c, x := range map[*shard.Column]float32{
			&tails:    float32(NewTails(tails).feature(v)),
			&quantile: feature(NewQuantile(quantile.Quantiles).Rank(v)),
			&robust:   float32(NewNumber(robust).scale(v)),
			&standard: float32(NewNumber(standard).scale(v)),
		} {
			if got := Decode(c, x); math.Abs(got/v-1) > 1e-3 {
				t.Errorf("%v is encoded as %v and decoded as %v", v, x, got)
			}
		}
	}
}
