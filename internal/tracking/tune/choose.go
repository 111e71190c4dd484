package tune

import (
	"cmp"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/philox"
)

// What the random numbers of a search are for.
const (
	drawTrial philox.Purpose = 100<<16 + iota
	drawStart
	drawLengths
	drawCandidates
)

// place returns the places of trial number i, one per field. known are the trials that it may
// depend on.
func (s *Search) place(i int, known []Trial) []float64 {
	switch s.Method {
	case "grid":
		return s.gridPlace(i)
	case "random":
		return s.randomPlace(i)
	}
	var x [][]float64
	var results []float64
	for _, t := range known {
		x, results = append(x, t.Places), append(results, t.value())
	}
	if i < len(s.Fields)+2 || len(x) < 3 {
		return s.evenPlace(i)
	}
	return s.bestPlace(i, x, results)
}

// gridPlace counts through all combinations, the last field first.
func (s *Search) gridPlace(i int) []float64 {
	x := make([]float64, len(s.Fields))
	for f := len(x) - 1; f >= 0; f-- {
		n := s.Fields[f].steps()
		x[f] = (float64(i%n) + 0.5) / float64(n)
		i /= n
	}
	return x
}

func (s *Search) randomPlace(i int) []float64 { return s.draw(drawTrial, i) }

// draw returns random places, the ith of their purpose.
func (s *Search) draw(purpose philox.Purpose, i int) []float64 {
	draw := philox.New(s.Seed, purpose, i, 0, 0)
	x := make([]float64, len(s.Fields))
	for f := range x {
		x[f] = float64(draw.Float32(uint64(f)))
	}
	return x
}

// evenPlace spreads the first trials evenly over the space: multiples of powers of 1/g modulo
// 1, where g solves g^(d+1) = g + 1 for d fields.
func (s *Search) evenPlace(i int) []float64 {
	d, g := len(s.Fields), 1.5
	for range 50 {
		power := 1.0
		for range d {
			power *= g
		}
		g -= (float64(power*g) - g - 1) / (float64(float64(d+1)*power) - 1)
	}
	x := s.draw(drawStart, 0)
	step := 1.0
	for f := range x {
		step /= g
		x[f] += float64(float64(i) * step)
		x[f] -= math.Floor(x[f])
	}
	return x
}

// bestPlace returns the place with the largest expected improvement among many random ones
// and some near the best trials.
func (s *Search) bestPlace(i int, x [][]float64, results []float64) []float64 {
	const anywhere, near, around = 1500, 100, 5
	p, y := learn(s.Fields, x, results, philox.New(s.Seed, drawLengths, i, 0, 0))
	order := make([]int, len(y))
	for k := range order {
		order[k] = k
	}
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(y[a], y[b]) })
	draw := philox.New(s.Seed, drawCandidates, i, 0, 0)
	var best []float64
	most := math.Inf(-1)
	for c := range anywhere + near*around {
		at := make([]float64, len(s.Fields))
		for f := range at {
			at[f] = float64(draw.Float32(uint64(c*len(at) + f)))
			if c >= anywhere && s.Fields[f].Values == nil { // a step of at most a tenth
				from := x[order[min((c-anywhere)/near, len(order)-1)]]
				at[f] = from[f] + float64((at[f]-0.5)/5)
			}
			_, at[f] = s.Fields[f].at(at[f])
		}
		if slices.ContainsFunc(x, func(old []float64) bool { return slices.Equal(old, at) }) {
			continue // its result is known
		}
		if gain := p.improvement(at, y[order[0]]); gain > most {
			best, most = at, gain
		}
	}
	if best == nil { // everything was tried
		return s.randomPlace(i)
	}
	return best
}

// scaled moves results to mean 0 and deviation 1. Very bad ones, and trials without a result,
// count as bad as the worst of the others, so that they do not hide differences among these.
func scaled(results []float64) []float64 {
	var good []float64
	for _, r := range results {
		if !math.IsNaN(r) && !math.IsInf(r, 0) {
			good = append(good, r)
		}
	}
	y := make([]float64, len(results))
	if len(good) == 0 {
		return y
	}
	slices.Sort(good)
	limit := good[len(good)/2] + float64(3*(good[len(good)/2]-good[0]))
	mean, square := 0.0, 0.0
	for i, r := range results {
		y[i] = min(r, limit, good[len(good)-1])
		if math.IsNaN(r) {
			y[i] = min(limit, good[len(good)-1])
		}
		mean += y[i] / float64(len(y))
	}
	for i := range y {
		y[i] -= mean
		square += float64(y[i]*y[i]) / float64(len(y))
	}
	if square > 0 {
		for i := range y {
			y[i] /= math.Sqrt(square)
		}
	}
	return y
}
