package timeaxis

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
)

func historyOf(n int, value func(t int) float64) History {
	h := make(History, n)
	for t := range h {
		h[t] = value(t)
	}
	return h
}

func TestSmoothContinuesPatterns(t *testing.T) {
	factors := []float64{0.6, 1, 1.5, 0.9}
	for name, c := range map[string]struct {
		season    int
		value     func(t int) float64
		tolerance float64
	}{
		"constant":        {4, func(int) float64 { return 7 }, 1e-9},
		"zeros":           {4, func(int) float64 { return 0 }, 0},
		"relative season": {4, func(t int) float64 { return float64(100+t) * factors[t%4] }, 3},
		"added season":    {7, func(t int) float64 { return float64(t%7 - 3) }, 1e-6},
		"closed one day":  {7, func(t int) float64 { return float64(50 * min(t%7, 1)) }, 1e-6},
		"trend":           {1, func(t int) float64 { return float64(t) }, 2}, // Theta follows half of it
	} {
		h := historyOf(41, c.value)
		h[0] = math.NaN()
		for i, s := range h.Smooth(c.season, 4) {
			if want := c.value(len(h) + i); !(math.Abs(s.Mean-want) <= c.tolerance) {
				t.Errorf("%s: step %d is %v, want %v", name, i+1, s.Mean, want)
			}
		}
	}
}

// Noise has no season to repeat, and its deviation stays; that of a random walk grows with the root of the step.
func TestSmoothMeasuresNoise(t *testing.T) {
	random, sum := rand.New(rand.NewPCG(1, 1)), 0.0
	noise := historyOf(256, func(int) float64 { return 100 + random.NormFloat64() })
	for i, s := range noise.Smooth(12, 12) {
		if math.Abs(s.Mean-100) > 0.4 || math.Abs(s.Deviation-1) > 0.2 {
			t.Errorf("noise, step %d: %+v, want a mean of 100 and a deviation of 1", i+1, s)
		}
	}
	walk := historyOf(256, func(int) float64 { sum += random.NormFloat64(); return sum })
	if s := walk.Smooth(1, 9)[8]; math.Abs(s.Deviation-3) > 0.8 {
		t.Errorf("random walk, step 9: %+v, want a deviation of 3", s)
	}
}

func TestSmoothOfIntermittentDemand(t *testing.T) {
	s := historyOf(100, func(t int) float64 { return float64(5 * (t % 5 / 4)) }).Smooth(1, 1)[0]
	if math.Abs(s.Mean-1) > 0.15 || s.Mean+s.ToMedian != 0 {
		t.Errorf("%+v, want a mean of 1 and a median of 0", s)
	}
}

// A promotion adds 60 to a growing series with a season. Its complement, noise, a trend and a constant add nothing more.
func TestSmoothWithKnownInputs(t *testing.T) {
	random := rand.New(rand.NewPCG(3, 3))
	promotion := historyOf(107, func(int) float64 { return float64(random.IntN(4) / 3) })
	promotion[101] = 1
	inputs := []History{historyOf(107, func(int) float64 { return random.NormFloat64() }), promotion,
		historyOf(107, func(t int) float64 { return 1 - promotion[t] }), historyOf(107, func(t int) float64 { return float64(t) }), make(History, 107)}
	level := func(t int) float64 { return 100 + float64(t)/10 + float64(10*(t%7/6)) + 60*promotion[t] }
	h := historyOf(100, func(t int) float64 { return level(t) + random.NormFloat64() })
	h[50] = math.NaN()
	for i, s := range h.SmoothWith(h.Effect(inputs, 7), 7, 7) {
		if want := level(100 + i); !(math.Abs(s.Mean-want) < 2 && s.Deviation < 2) {
			t.Errorf("step %d: %+v, want a mean of %v and a deviation of 1", i+1, s, want)
		}
	}
	for n := range 7 + minChanges {
		if effect := h[:n].Effect(inputs, 7); effect.dot(effect) != 0 {
			t.Errorf("%d rows show the effect %v", n, effect)
		}
	}
}

func TestSmoothIsFinite(t *testing.T) {
	random := rand.New(rand.NewPCG(2, 2))
	for range 2000 {
		values := []float64{math.NaN(), 0, 1, -1, 1e-30, 1e30, random.Float64()}[random.IntN(6):]
		h := historyOf(random.IntN(30), func(int) float64 { return values[random.IntN(len(values))] })
		season := 1 + random.IntN(12)
		steps := h.Smooth(season, 3)
		if empty := !slices.ContainsFunc(h, func(v float64) bool { return !math.IsNaN(v) }); empty != (steps == nil) {
			t.Fatalf("%v has the forecast %v", h, steps)
		}
		for _, s := range steps {
			if sum := s.Mean + s.Drift + s.Trend + s.ToMedian + s.Deviation; math.IsNaN(sum) || math.IsInf(sum, 0) {
				t.Fatalf("%v with the season %d: %+v", h, season, s)
			}
		}
	}
}
