package search

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/numerics/philox"
)

// These constants select an independent random stream for each use of randomness in a search.
const (
	drawTrial philox.Purpose = 100<<16 + iota
	drawStart
	drawLengths
	drawCandidates
	drawExplained
)

// maxRedraws limits how often the hyperparameter values of a trial are drawn again because they repeat an earlier
// trial. If all draws are repeats, few combinations can be left, and the first untried combination is taken.
const maxRedraws = 100

// propose returns the normalized hyperparameter values for the next trial, or nil if every combination has been tried.
// It may learn only from the results of trials[:known].
func (s *Search) propose(trials []Trial, known int) []float64 {
	tried := map[string]bool{}
	for _, t := range trials {
		tried[strings.Join(t.Settings, "\n")] = true
	}
	untried := func(x []float64) bool {
		settings, _ := s.settings(x)
		return !tried[strings.Join(settings, "\n")]
	}
	if x := s.sample(trials, known); x != nil && untried(x) {
		return x
	}
	for try := 1; try <= maxRedraws && s.Method != "grid"; try++ {
		if x := s.draw(drawTrial, len(trials), try); untried(x) {
			return x
		}
	}
	return s.firstPlace(untried)
}

// sample returns the point that the search method chooses for the next trial. The point may repeat an earlier trial, or
// be nil.
func (s *Search) sample(trials []Trial, known int) []float64 {
	switch i := len(trials); {
	case s.Method == "grid":
		return s.gridPlace(i)
	case s.Method == "random":
		return s.draw(drawTrial, i, 0)
	case i < len(s.Fields)+2 || known < 3:
		return s.evenPlace(i)
	}
	return s.bestPlace(trials, known)
}

// settings converts a point in the normalized search space into --set overrides. It also returns the point that
// corresponds to the rounded values.
func (s *Search) settings(x []float64) (settings []string, places []float64) {
	for f, field := range s.Fields {
		value, place := field.at(x[f])
		settings, places = append(settings, field.Path+"="+value), append(places, place)
	}
	return settings, places
}

// firstPlace walks through all combinations of hyperparameter values in grid order. It returns the first combination
// for which the callback returns true, as a normalized point, or nil if there is none.
func (s *Search) firstPlace(accept func([]float64) bool) []float64 {
	places := make([][]float64, len(s.Fields))
	for f := range places {
		places[f] = s.Fields[f].distinct()
	}
	for i := 0; ; i++ {
		x, rest := make([]float64, len(places)), i
		for f, values := range slices.Backward(places) {
			x[f], rest = values[rest%len(values)], rest/len(values)
		}
		if rest > 0 {
			return nil
		}
		if accept(x) {
			return x
		}
	}
}

// gridPlace returns point number i of the grid, in which the last hyperparameter varies fastest.
func (s *Search) gridPlace(i int) []float64 {
	x := make([]float64, len(s.Fields))
	for f := len(x) - 1; f >= 0; f-- {
		n := s.Fields[f].steps()
		x[f] = (float64(i%n) + 0.5) / float64(n)
		i /= n
	}
	return x
}

// draw returns a uniformly random point in the normalized search space. The point is determined by the search's seed
// and the arguments: what the point is used for, an index such as the trial number, and the number of the attempt.
func (s *Search) draw(purpose philox.Purpose, i, try int) []float64 {
	draw := philox.New(s.Seed, purpose, i, try, 0)
	x := make([]float64, len(s.Fields))
	for f := range x {
		x[f] = float64(draw.Float32(uint64(f)))
	}
	return x
}

// evenPlace returns point number i of a low-discrepancy sequence, which spreads the first trials evenly over the search
// space. Coordinate k advances by g^-k modulo 1 from one point to the next, where g solves g^(d+1) = g + 1 for d
// hyperparameters.
func (s *Search) evenPlace(i int) []float64 {
	d, g := len(s.Fields), 1.5
	for range 50 {
		power := 1.0
		for range d {
			power *= g
		}
		g -= (float64(power*g) - g - 1) / (float64(float64(d+1)*power) - 1)
	}
	x := s.draw(drawStart, 0, 0)
	step := 1.0
	for f := range x {
		step /= g
		x[f] += float64(float64(i) * step)
		x[f] -= math.Floor(x[f])
	}
	return x
}

// bestPlace chooses the hyperparameter values for the next trial of a Bayesian search: the candidate point with the
// largest expected improvement. The candidates are many random points, and some points near the best trials so far. It
// returns nil if all candidates have been tried.
func (s *Search) bestPlace(trials []Trial, known int) []float64 {
	const anywhere, near, around = 1500, 100, 5
	i := len(trials)
	x, results := observations(trials[:known])
	p, y := learn(s.Fields, x, results, philox.New(s.Seed, drawLengths, i, 0, 0))
	order := make([]int, len(y))
	for k := range order {
		order[k] = k
	}
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(y[a], y[b]) })
	draw := philox.New(s.Seed, drawCandidates, i, 0, 0)
	var best []float64
	maxGain := math.Inf(-1)
	for c := range anywhere + near*around {
		at := make([]float64, len(s.Fields))
		for f := range at {
			at[f] = float64(draw.Float32(uint64(c*len(at) + f)))
			// Move at most a tenth of the range away from one of the best trials.
			if c >= anywhere && s.Fields[f].Values == nil {
				from := x[order[min((c-anywhere)/near, len(order)-1)]]
				at[f] = from[f] + float64((at[f]-0.5)/5)
			}
			at[f] = s.Fields[f].snap(at[f])
		}
		if slices.ContainsFunc(trials, func(t Trial) bool { return slices.Equal(t.Places, at) }) {
			continue
		}
		if gain := p.improvement(at, y[order[0]]); gain > maxGain {
			best, maxGain = at, gain
		}
	}
	return best
}

// observations returns the normalized hyperparameter values and the results of the finished trials.
func observations(trials []Trial) (x [][]float64, results []float64) {
	for _, t := range trials {
		if t.Done {
			x, results = append(x, t.Places), append(results, float64(t.Result))
		}
	}
	return x, results
}

// standardized scales results to mean 0 and standard deviation 1. Very bad and missing results are clipped first, so
// that they do not hide the differences among the good ones.
func standardized(results []float64) []float64 {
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

	// Clip the results at the median plus three times its distance from the best result.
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
