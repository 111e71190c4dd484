package detector

import (
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/domain/ranking"
)

const (
	// A center is the mean of a few similar training rows. A sample has at most maxCenters centers. Wide tables get
	// fewer, with about maxCenterFeatures values in total, but no fewer than minCenters.
	minCenters, maxCenters, maxCenterFeatures = 16, 256, 1 << 17
	// To compute a center, take one training row, find the centerRows rows nearest to it among the first maxPool rows,
	// and average them. A center therefore reproduces an actual row only if all of those rows are equal.
	centerRows, maxPool = 5, 2048
	// The anomaly score includes a row's distance to its nearest centers (means of similar training rows). The number
	// of these neighbors is the number of all centers divided by centersPerNeighbor.
	centersPerNeighbor = 10
)

// Sample summarizes the distribution of the encoded features in a sample of the training rows.
type Sample struct {
	// Low and High hold the minimum and the maximum of each feature.
	Low  []float32 `json:"low"`
	High []float32 `json:"high"`
	// Deviations holds, for each numeric feature, the standard deviation of its prediction error as a function of the
	// predicted value.
	Deviations [][]Knot `json:"deviations"`
	// Centers holds means of similar training rows. It is a row-major matrix with one row per center and one column per
	// feature.
	Centers []float32 `json:"centers"`
	// Largest, Total and Distance are 95th percentiles over the training rows. Largest is the percentile of a row's
	// largest column error. Total is the percentile of a row's summed column errors and distances from the column
	// medians. Distance is the percentile of a row's distance to the centers.
	Largest  float64 `json:"largest,omitempty"`
	Total    float64 `json:"total,omitempty"`
	Distance float64 `json:"distance"`
	// Threshold is the field that models of release 0.5 have instead of Largest, the typical size of a row's largest
	// column error. Those models also lack Total. Release 0.5 rejects a sample without a Threshold.
	Threshold float64 `json:"threshold,omitempty"`
}

// SumsErrors reports whether the distance term of the anomaly score includes the sum of all columns' prediction errors,
// as it does for models of release 0.6 or later. It returns false for a nil sample.
func (s *Sample) SumsErrors() bool { return s != nil && s.Total > 0 }

// weigh returns one column's contributions to the two terms of a row's squared anomaly score, the residual and the
// distance. The parameter e is the column's prediction error, and the parameter own is the value's weighted squared
// distance from the column's median. The distance contributions are scaled so that, over all columns of a typical row,
// they add up to the given weight.
func (s *Sample) weigh(e, own, weight float64) (residual, distance float64) {
	if !s.SumsErrors() {
		return float64(excessWeight * max(e/s.Threshold-1, 0)), 0
	}
	return float64(excessWeight * max(e/s.Largest-limitFactor, 0)), weight * (e + own) / s.Total
}

// newSample computes the range of each feature and the centers (means of similar rows) of the rows in x. The rows must
// be in random order, and width is their number of features.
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
			// Round to two decimals, to keep the JSON in the model file short.
			s.Centers = append(s.Centers, float32(math.Round(100*sum/float64(len(group)))/100))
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

// clamp limits each feature of the rows to the range seen in training. The network then need not extrapolate, so one
// absurd value does not make all other columns look wrong. A nil sample returns x unchanged.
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

// gaps returns, for each feature of the row x, the mean absolute difference from the nearest centers, which are means
// of similar training rows.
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

// nearest returns up to k of the given rows that have the smallest Manhattan distance from x. rows is a row-major
// matrix with len(x) columns. Ties go to the earlier row.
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
