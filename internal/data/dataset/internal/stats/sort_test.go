package stats

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestSortLevelEqualsSort(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for name, draw := range map[string]func() float64{
		"normal":   r.NormFloat64,
		"few":      func() float64 { return float64(r.IntN(3) - 1) },
		"zeros":    func() float64 { return math.Copysign(float64(r.IntN(2)), r.NormFloat64()) },
		"constant": func() float64 { return 7 },
		"outliers": func() float64 { return []float64{-1e30, 1 + r.Float64()/1e9, 1e30}[(r.IntN(50)+47)/48] },
	} {
		for _, n := range []int{0, 1, 255, 256, 1000, levelSize} {
			got := make([]float64, n)
			for i := range got {
				got[i] = draw()
			}
			want := slices.Clone(got)
			slices.Sort(want)
			sortLevel(got)
			if !slices.EqualFunc(got, want, func(a, b float64) bool { return math.Float64bits(a) == math.Float64bits(b) }) {
				t.Errorf("%d %s numbers are sorted otherwise than by slices.Sort", n, name)
			}
		}
	}
}

func TestMergeHalvesEqualsSort(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for name, value := range map[string]func(i int) float64{
		"normal":     func(int) float64 { return random.NormFloat64() },
		"ties":       func(int) float64 { return float64(random.IntN(3)) },
		"zeros":      func(int) float64 { return math.Copysign(0, random.NormFloat64()) },
		"ascending":  func(i int) float64 { return float64(i) },
		"descending": func(i int) float64 { return float64(-i) },
	} {
		var got [levelSize]float64
		for i := range got {
			got[i] = value(i)
		}
		slices.Sort(got[:levelSize/2])
		slices.Sort(got[levelSize/2:])
		want := got
		slices.Sort(want[:])
		mergeHalves(&got)
		if !slices.EqualFunc(got[:], want[:], func(a, b float64) bool { return math.Float64bits(a) == math.Float64bits(b) }) {
			t.Errorf("%s: the results differ", name)
		}
	}
}
