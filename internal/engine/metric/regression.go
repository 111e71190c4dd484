package metric

import (
	"math"
	"slices"
)

// MAE is the mean absolute error over all columns. The result is multiplied by Unit, which converts it to the units of
// the data.
type MAE struct {
	mean
	Unit float64
}

// Add implements Metric.
func (MAE) Add(stats []float64, b *Batch, from, to int) {
	for r := from; r < to; r++ {
		w := float64(b.Weight[r])
		for c := 0; w > 0 && c < b.Cols; c++ {
			if y, d := b.compare(r, c); !math.IsNaN(y) {
				stats[0] += w
				stats[1] += float64(w * math.Abs(d))
			}
		}
	}
}

// Value implements Metric.
func (m MAE) Value(stats []float64) float64 { return m.Unit * m.mean.Value(stats) }

// RMSE is the root mean squared error over all columns. The result is multiplied by Unit, which converts it to the
// units of the data.
type RMSE struct {
	mean
	Unit float64
}

// Add implements Metric.
func (RMSE) Add(stats []float64, b *Batch, from, to int) {
	for r := from; r < to; r++ {
		w := float64(b.Weight[r])
		for c := 0; w > 0 && c < b.Cols; c++ {
			if y, d := b.compare(r, c); !math.IsNaN(y) {
				stats[0] += w
				stats[1] += float64(w * float64(d*d))
			}
		}
	}
}

// Value implements Metric.
func (m RMSE) Value(stats []float64) float64 { return m.Unit * math.Sqrt(m.mean.Value(stats)) }

// R2 is the coefficient of determination, averaged over the columns whose target is not constant. It skips rows with a
// missing target.
//
// Its statistics are the total weight and three values per column: the mean of the target, the sum of squared
// deviations from that mean, and the sum of squared errors. Unlike a plain sum of squares, this form loses no precision
// when the mean is large, and it gives exactly 0 for a constant target.
type R2 struct{ Cols int }

// Size implements Metric.
func (m R2) Size() int { return 1 + 3*m.Cols }

// Add implements Metric.
func (m R2) Add(stats []float64, b *Batch, from, to int) {
	for r := from; r < to; r++ {
		w := float64(b.Weight[r])
		if slices.ContainsFunc(b.Y[r*m.Cols:][:m.Cols], func(y float32) bool { return y != y }) {
			continue
		}
		for c := 0; w > 0 && c < m.Cols; c++ {
			y, d := b.compare(r, c)
			mergeColumn(stats[1+3*c:], stats[0], w, y, 0, float64(w*float64(d*d)))
		}
		stats[0] += w
	}
}

// Merge adds the statistics of a different set of rows (the second argument) to the first argument.
func (m R2) Merge(stats, other []float64) {
	for c := 0; other[0] > 0 && c < m.Cols; c++ {
		o := other[1+3*c:]
		mergeColumn(stats[1+3*c:], stats[0], other[0], o[0], o[1], o[2])
	}
	stats[0] += other[0]
}

// mergeColumn merges two sets of statistics for one column, using the pairwise update formula for a variance. column
// holds the statistics of rows with the total weight oldWeight, and receives the result. The other arguments describe the
// rows to add, whose total weight w must be positive.
func mergeColumn(column []float64, oldWeight, w, mean, deviations, errors float64) {
	delta := mean - column[0]
	shift := float64(delta * (w / (oldWeight + w)))
	column[0] += shift
	column[1] += deviations + float64(float64(delta*shift)*oldWeight)
	column[2] += errors
}

// Value implements Metric.
func (m R2) Value(stats []float64) float64 {
	var sum, varying float64
	for c := range m.Cols {
		if column := stats[1+3*c:]; column[1] > 0 {
			sum += 1 - column[2]/column[1]
			varying++
		}
	}
	return sum / varying
}
