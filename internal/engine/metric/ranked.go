package metric

import "math"

// Ranker defines a metric that depends on the order of all rows, such as ROC AUC.
type Ranker interface {
	// Sample encodes a row whose weight is positive. It returns 0 if the row does not count.
	Sample(b *Batch, row int) Sample
	// Of computes the metric of the samples in r, and may sort r. It may use scratch as temporary memory.
	Of(r Ranking, scratch *Ranking) float64
	// NewSummary returns an empty Summary of the metric.
	NewSummary() Summary
}

// Summary computes a ranked metric over any number of samples in bounded memory, as the epochs of a training need.
type Summary interface {
	Reset()
	Add(r Ranking)
	// Value returns the metric of the samples that were added since Reset, or NaN if it is undefined.
	Value() float64
	// Encode appends the summary to words. Decode reads it from the start of words, and returns the words after it.
	Encode(words []int32) []int32
	Decode(words []int32) (rest []int32, err error)
}

// Ranked is the [Metric] that stands for a Ranker in a list of metrics. Its only statistic is the number of samples. Its
// value must be computed from a [Ranking] or a [Summary] of those samples.
type Ranked struct{ Ranker }

// Size implements Metric.
func (Ranked) Size() int { return 1 }

// Add implements Metric.
func (m Ranked) Add(stats []float64, b *Batch, from, to int) {
	for row := from; row < to; row++ {
		if b.Weight[row] > 0 && m.Sample(b, row) != 0 {
			stats[0]++
		}
	}
}

// Value implements Metric.
func (Ranked) Value([]float64) float64 { return math.NaN() }

// ROCAUC is the area under the ROC curve of two classes.
type ROCAUC struct{}

// Sample implements Ranker.
func (ROCAUC) Sample(b *Batch, row int) Sample { return b.sample(row, 1) }

// Of implements Ranker.
func (ROCAUC) Of(r Ranking, _ *Ranking) float64 { return r.AUC() }

// NewSummary implements Ranker.
func (ROCAUC) NewSummary() Summary { return binned{NewHistogram(), (*Histogram).AUC} }

// binned is the Summary of a metric that can be computed from a Histogram.
type binned struct {
	*Histogram
	of func(*Histogram) float64
}

func (b binned) Value() float64 { return b.of(b.Histogram) }

// AveragePrecision summarizes the precision-recall curve of one class against all others. It is the mean, over the
// records of that class, of the precision at the threshold that just includes the record.
type AveragePrecision struct {
	// Class is the class to measure. If it is -1, there must be two classes, and the one with less weight is measured.
	Class int
}

// Sample implements Ranker.
func (m AveragePrecision) Sample(b *Batch, row int) Sample {
	if m.Class < 0 {
		return b.sample(row, 1)
	}
	return b.sample(row, m.Class)
}

// Of implements Ranker.
func (m AveragePrecision) Of(r Ranking, _ *Ranking) float64 {
	var c precisionCurve
	r.bins(c.total.add)
	r.bins(c.add)
	return c.average(m.Class < 0)
}

// NewSummary implements Ranker.
func (m AveragePrecision) NewSummary() Summary {
	return binned{NewHistogram(), func(h *Histogram) float64 {
		var c precisionCurve
		h.sortedBins(c.total.add)
		h.sortedBins(c.add)
		return c.average(m.Class < 0)
	}}
}

// precisionCurve computes the average precision of both the negative and the positive samples, from bins that are added
// in ascending order of score. The sum of all bins must be in total beforehand.
type precisionCurve struct {
	total, below bin
	sums         [2]float64 // the weighted sum of the precisions at the negative samples, and at the positive ones
}

func (c *precisionCurve) add(b bin) {
	// A threshold at this bin predicts the positive class for the bin and all above it.
	if b.weight[1] > 0 {
		hits := max(c.total.weight[1]-c.below.weight[1], b.weight[1])
		c.sums[1] += float64(b.weight[1]*hits) / (hits + (c.total.weight[0] - c.below.weight[0]))
	}
	// It predicts the negative class for the bin and all below it.
	c.below.add(b)
	if b.weight[0] > 0 {
		c.sums[0] += float64(b.weight[0]*c.below.weight[0]) / (c.below.weight[0] + c.below.weight[1])
	}
}

// average returns the average precision of the positive samples or, if ofRarer is set, of the rarer class. It returns
// NaN if that class does not occur.
func (c *precisionCurve) average(ofRarer bool) float64 {
	if ofRarer && c.total.weight[0] < c.total.weight[1] {
		return c.sums[0] / c.total.weight[0]
	}
	return c.sums[1] / c.total.weight[1]
}
