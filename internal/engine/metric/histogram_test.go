package metric

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/alloctest"
)

// normalScores returns weighted samples whose classes are one standard deviation apart.
func normalScores(n int, center, deviation float64) Ranking {
	rng, b := rand.New(rand.NewPCG(1, 2)), &Batch{Cols: 1}
	for range n {
		class := rng.Int32N(10) / 9
		b.Logits = append(b.Logits, float32(center+deviation*(rng.NormFloat64()+float64(class))))
		b.Classes, b.Weight = append(b.Classes, class), append(b.Weight, 0.1+rng.Float32())
	}
	return rank(b)
}

func TestHistogramIsBoundedAndClose(t *testing.T) {
	for _, c := range []struct {
		n                            int
		center, deviation, tolerance float64
	}{{MaxBins, 0, 1, 1e-12}, {100_000, 0, 1, 1e-5}, {100_000, -7, 0.01, 1e-5}} {
		samples, h := normalScores(c.n, c.center, c.deviation), NewHistogram()
		h.Add(samples)
		got, want := h.AUC(), samples.AUC()
		if bytes := 4 * len(h.Encode(nil)); !(math.Abs(got-want) < c.tolerance) || bytes >= 640<<10 {
			t.Errorf("%+v: AUC %v in %d bytes, want %v", c, got, bytes, want)
		}
	}
}

func TestHistogramResumes(t *testing.T) {
	samples := normalScores(4*MaxBins, 0, 1)
	whole, first, second := NewHistogram(), NewHistogram(), NewHistogram()
	if n := alloctest.PerRun(1, func() { whole.Reset(); whole.Add(samples) }); n > 0 {
		t.Errorf("Add allocates %v times", n)
	}
	first.Add(samples[:40_000])
	first.AUC()
	if rest, err := second.Decode(first.Encode(nil)); err != nil || len(rest) > 0 {
		t.Fatal(len(rest), err)
	}
	if second.Add(samples[40_000:]); !slices.Equal(second.Encode(nil), whole.Encode(nil)) {
		t.Error("a decoded histogram continues differently")
	}
}
