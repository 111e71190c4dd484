package metric

import (
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/numerics/detmath"
)

// mean is embedded in metrics that are a weighted mean. It accumulates two numbers: the sum of the weights and the
// weighted sum of the values.
type mean struct{}

// Size implements Metric. A weighted mean accumulates two numbers, the total weight and the weighted sum.
func (mean) Size() int { return 2 }

// Value returns the mean.
func (mean) Value(stats []float64) float64 { return stats[1] / stats[0] }

// Accuracy is the weighted fraction of rows whose class is predicted correctly.
type Accuracy struct{ mean }

// Add implements Metric.
func (Accuracy) Add(stats []float64, b *Batch, from, to int) {
	for r := from; r < to; r++ {
		stats[0] += float64(b.Weight[r])
		if b.Predicted(r) == int(b.Classes[r]) {
			stats[1] += float64(b.Weight[r])
		}
	}
}

// TopK is the weighted fraction of rows whose true class is among the K largest logits. Ties go to the class with the
// lower index, as in [Batch.Predicted].
type TopK struct {
	mean
	K int
}

// Add implements Metric.
func (t TopK) Add(stats []float64, b *Batch, from, to int) {
	for r := from; r < to; r++ {
		x, c := b.logits(r), int(b.Classes[r])
		ahead := 0
		for i, v := range x {
			if v > x[c] || v == x[c] && i < c {
				ahead++
			}
		}
		stats[0] += float64(b.Weight[r])
		if ahead < t.K && !math.IsNaN(float64(x[c])) {
			stats[1] += float64(b.Weight[r])
		}
	}
}

// Counts holds three weighted row counts for one class: the rows that belong to the class, the rows that are predicted
// as the class, and the rows for which both is true.
type Counts struct {
	Actual    float64 `json:"actual"`
	Predicted float64 `json:"predicted"`
	Correct   float64 `json:"correct"`
}

// Precision returns the fraction of predictions of the class that are correct. It is NaN if the class is never
// predicted.
func (c Counts) Precision() float64 { return c.Correct / c.Predicted }

// Recall returns the fraction of the class's rows that are predicted correctly. It is NaN if no row belongs to the
// class.
func (c Counts) Recall() float64 { return c.Correct / c.Actual }

// F1 returns the harmonic mean of precision and recall. It is NaN if the class neither occurs nor is predicted.
func (c Counts) F1() float64 { return 2 * c.Correct / (c.Actual + c.Predicted) }

// ClassScore is the precision, recall or F1 score of one class, or its macro average over the classes. The macro
// average includes every class that occurs or is predicted, and treats an undefined score as 0. The statistics are the
// [Counts] of every class.
type ClassScore struct {
	Classes int
	Class   int // Class is the index of the class to score, or -1 for the macro average.
	Of      func(Counts) float64
}

// Size implements Metric.
func (m ClassScore) Size() int { return 3 * m.Classes }

// Add implements Metric.
func (ClassScore) Add(stats []float64, b *Batch, from, to int) {
	for r := from; r < to; r++ {
		w, actual, predicted := float64(b.Weight[r]), int(b.Classes[r]), b.Predicted(r)
		stats[3*actual] += w
		stats[3*predicted+1] += w
		if actual == predicted {
			stats[3*actual+2] += w
		}
	}
}

// Value implements Metric.
func (m ClassScore) Value(stats []float64) float64 {
	counts := func(c int) Counts { return Counts{stats[3*c], stats[3*c+1], stats[3*c+2]} }
	if m.Class >= 0 {
		return m.Of(counts(m.Class))
	}
	var sum, present float64
	for class := range m.Classes {
		c := counts(class)
		if c.Actual+c.Predicted > 0 {
			present++
		}
		if c.Correct > 0 {
			sum += m.Of(c)
		}
	}
	return sum / present
}

// Perplexity is exp of the mean negative log-likelihood of the classes.
type Perplexity struct {
	mean
	// CrossEntropy means that Batch.Loss already holds the softmax cross-entropy, with the label smoothing given by
	// Smoothing. The metric then does not have to compute the softmax again.
	CrossEntropy bool
	Smoothing    float64
}

// Add implements Metric.
func (p Perplexity) Add(stats []float64, b *Batch, from, to int) {
	for r := from; r < to; r++ {
		if w := float64(b.Weight[r]); w > 0 {
			stats[0] += w
			stats[1] += float64(w * p.negativeLogLikelihood(b, r))
		}
	}
}

func (p Perplexity) negativeLogLikelihood(b *Batch, row int) float64 {
	x, c := b.logits(row), b.Classes[row]
	switch {
	case !p.CrossEntropy && len(x) == 1:
		return logSumExp([]float32{0, x[0] * float32(1-2*c)})
	case !p.CrossEntropy:
		return logSumExp(x) - float64(x[c])
	case p.Smoothing == 0:
		return float64(b.Loss[row])
	}
	sum := 0.0
	for _, v := range x {
		sum += float64(v)
	}
	return float64(b.Loss[row]) - float64(p.Smoothing*(float64(x[c])-sum/float64(len(x))))
}

func logSumExp(x []float32) float64 {
	top, sum := float64(slices.Max(x)), 0.0
	for _, v := range x {
		sum += detmath.Exp(float64(v) - top)
	}
	if math.IsNaN(sum) {
		return sum
	}
	return top + detmath.Log(sum)
}

// Value implements Metric.
func (p Perplexity) Value(stats []float64) float64 { return detmath.Exp(p.mean.Value(stats)) }
