package detector

import (
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/domain/ranking"
)

const (
	// There are at most maxCenters centers. Wide tables have fewer, with about maxCenterFeatures features in all.
	minCenters, maxCenters, maxCenterFeatures = 16, 256, 1 << 17
	// A center is the mean of a row and its nearest among maxPool others, centerRows in all. It equals a row
	// only if all of these rows are equal.
	centerRows, maxPool = 5, 2048
	// The distance of a row is measured to one in centersPerNeighbor centers.
	centersPerNeighbor = 10
)

// Sample summarizes the features of the measured training rows.
type Sample struct {
	// Low and High are the range of each feature.
	Low  []float32 `json:"low"`
	High []float32 `json:"high"`
	// Deviations has those of the residual of each number.
	Deviations [][]Knot `json:"deviations"`
	// Centers is (centers, features).
	Centers []float32 `json:"centers"`
	// One in twenty rows has a column with an error above Largest, one in twenty a sum of errors and distances from
	// the medians above Total, and one in twenty a distance to the centers above Distance.
	Largest  float64 `json:"largest,omitempty"`
	Total    float64 `json:"total,omitempty"`
	Distance float64 `json:"distance"`
	// Threshold is Largest in models of release 0.5, which lack Total. That release refuses a sample without it.
	Threshold float64 `json:"threshold,omitempty"`
}

// SumsErrors reports whether there is a sample, and it is of release 0.6 or later.
func (s *Sample) SumsErrors() bool { return s != nil && s.Total > 0 }

// weigh returns what the error of a column, and its distance from the median, add to the error of a row.
// weight is that of their sum over a usual row.
func (s *Sample) weigh(e, own, weight float64) (residual, distance float64) {
	if !s.SumsErrors() {
		return float64(excessWeight * max(e/s.Threshold-1, 0)), 0
	}
	return float64(excessWeight * max(e/s.Largest-limitFactor, 0)), weight * (e + own) / s.Total
}

// newSample returns the ranges and the centers of the rows x (rows, width), which are in a random order.
func newSample(x []float32, width int) *Sample {
	s := &Sample{Low: slices.Clone(x[:width]), High: slices.Clone(x[:width]), Deviations: make([][]Knot, width)}
	for i, v := range x {
		s.Low[i%width], s.High[i%width] = min(s.Low[i%width], v), max(s.High[i%width], v)
	}
	pool := x[:min(len(x), maxPool*width)]
	for row := range min(len(x)/width, max(maxCenterFeatures/width, minCenters), maxCenters) {
		group := nearest(pool, x[row*width:][:width], centerRows)
		for i := range width {
			sum := 0.0
			for _, member := range group {
				sum += float64(member[i])
			}
			s.Centers = append(s.Centers, float32(math.Round(100*sum/float64(len(group)))/100)) // short in JSON
		}
	}
	return s
}

func (s *Sample) fits(width int) bool {
	bad := func(knots []Knot) bool {
		return slices.ContainsFunc(knots, func(k Knot) bool { return k.Deviation <= 0 })
	}
	return len(s.Low) == width && len(s.High) == width && len(s.Deviations) == width && !slices.ContainsFunc(s.Deviations, bad) &&
		len(s.Centers) > 0 && len(s.Centers)%width == 0 && s.Distance > 0 && (s.SumsErrors() && s.Largest > 0 || !s.SumsErrors() && s.Threshold > 0)
}

// clamp returns rows within the range of the sample, if there is one. The network then does not extrapolate,
// so that one absurd value does not make all other columns look wrong.
func (s *Sample) clamp(x []float32) []float32 {
	if s == nil {
		return x
	}
	within := make([]float32, len(x))
	for i, v := range x {
		within[i] = min(max(v, s.Low[i%len(s.Low)]), s.High[i%len(s.Low)])
	}
	return within
}

func (s *Sample) isBeyond(x []float32, feature int) bool {
	return x[feature] < s.Low[feature] || x[feature] > s.High[feature]
}

// gaps returns the mean absolute difference of each feature of the row x from the nearest centers.
func (s *Sample) gaps(x []float32) []float64 {
	gaps, neighbors := make([]float64, len(x)), nearest(s.Centers, x, max(len(s.Centers)/len(x)/centersPerNeighbor, 1))
	for _, center := range neighbors {
		for i, v := range center {
			gaps[i] += math.Abs(float64(x[i] - v))
		}
	}
	for i := range gaps {
		gaps[i] /= float64(len(neighbors))
	}
	return gaps
}

// nearest returns at most k of the rows (n, len(x)): those with the smallest Manhattan distance from x.
// Of equally near rows it takes the first.
func nearest(rows, x []float32, k int) [][]float32 {
	nearness := make([]float32, len(rows)/len(x))
	for row := range nearness {
		distance := 0.0
		for i, v := range rows[row*len(x):][:len(x)] {
			distance += math.Abs(float64(x[i] - v))
		}
		nearness[row] = float32(-distance)
	}
	found := make([][]float32, 0, k)
	for _, row := range ranking.Top(make([]int32, k), nearness) {
		found = append(found, rows[int(row)*len(x):][:len(x)])
	}
	return found
}
