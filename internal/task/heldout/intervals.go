package heldout

import (
	"math"
	"math/bits"
	"slices"
)

// Intervals is a split conformal calibration of predicted quantiles. It multiplies each quantile's distance from the
// median by a factor.
//
// The factor is derived from the scores of held-out values. A value's score is the factor at which the outermost
// quantiles would just cover it. Scores have no unit, so they can be pooled across series of any magnitude. The lower
// and upper sides share one factor, because a held-out period that lay above its forecasts does not show on which side
// the next period will lie.
type Intervals struct {
	// Level is the fraction of the values that the outermost quantiles are meant to cover.
	Level float64 `json:"level"`
	// Factors holds one factor for each group of forecast steps. The groups are step 1, step 2, steps 3 and 4, steps 5
	// to 8, and so on.
	Factors []float64 `json:"factors"`
	// Zeros is true if some held-out values were 0 and none was negative. A lowest quantile near 0 is then lowered to
	// 0, so that the interval covers zeros.
	Zeros bool `json:"zeros,omitempty"`
	// Uncalibrated is the fraction of all held-out values that the network's intervals cover before calibration.
	Uncalibrated float64 `json:"uncalibrated_coverage"`
	// Calibrated is the fraction of held-out values that the factors were chosen to cover. It exceeds Level if there
	// are few values, or if Zeros is true.
	Calibrated float64 `json:"calibrated_coverage"`
	// Checked is the fraction of the test values that are covered when only the validation values are used for
	// calibration. It is nil unless the job has both sets.
	Checked *float64 `json:"checked_coverage,omitempty"`
}

// These are the indexes into splitStats.counts. Each entry counts target values, and must be read as a uint32.
const (
	countCovered  = iota // values inside the prediction interval, after applying splitStats.calibration
	countZero            // values equal to 0
	countNegative        // values below 0
	countFloored         // values whose lowest predicted quantile is near zero or negative
	countWords
)

const (
	// Conformal scores are collected in a histogram. A score is the factor by which a prediction interval must be
	// scaled to just cover its target. Bin i counts scores of up to i/binsPerUnit, and the last bin also counts all
	// higher scores.
	binsPerUnit = 50
	scoreBins   = 8*binsPerUnit + 1
	// minFactor limits how much the intervals can be narrowed, in case the held-out period was unusually calm.
	minFactor = 0.7
	// Calibration computes a factor for the interval width for each group of forecast steps, and averages it with the
	// factor for all steps together. In that average, the overall factor weighs as much as pooledWeight records.
	pooledWeight = 100
	// nearZero is the value below which a predicted quantile counts as zero. It is in the network's normalized units,
	// which are roughly standard deviations.
	nearZero = 0.1
)

func groupOf(step int) int { return bits.Len(uint(step)) }

// center returns the median among the ascending quantiles q. If the median is not one of the inner quantiles, it
// returns the midpoint of their range.
func center(q, levels []float64) float64 {
	if i := slices.Index(levels, 0.5); i > 0 && i < len(q)-1 {
		return q[i]
	}
	return float64((q[0] + q[len(q)-1]) / 2)
}

// Apply calibrates the ascending quantiles q of one predicted value in place. step is the forecast step, counted from
// 0. A nil receiver leaves q unchanged.
func (c *Intervals) Apply(q, levels []float64, step int, scale Scale) {
	if c == nil || len(c.Factors) == 0 {
		return
	}
	middle, factor := center(q, levels), c.Factors[min(groupOf(step), len(c.Factors)-1)]
	floored := c.Zeros && q[0] <= nearZero*scale.Unit
	for i := range q {
		q[i] = middle + float64(factor*(q[i]-middle))
	}
	if floored {
		q[0] = min(q[0], 0)
	}
}

// addScore adds one target value to the histogram of conformal scores. The score is the factor by which the predicted
// interval q must be scaled to just cover the value y.
func (t *splitStats) addScore(q []float64, y float64, step int, scale Scale) {
	middle, floored := center(q, t.study.Quantiles), q[0] <= nearZero*scale.Unit
	var score float64
	switch {
	case y == 0 && floored:
	case y > middle:
		score = (y - middle) / (q[len(q)-1] - middle)
	case y != middle:
		score = (middle - y) / (middle - q[0])
	}
	bin := scoreBins - 1
	if score < float64(bin)/binsPerUnit { // The comparison is false for NaN, which therefore goes into the last bin.
		bin = int(math.Ceil(score * binsPerUnit))
	}
	t.scores[groupOf(step)*scoreBins+bin]++
	for count, is := range [countWords]bool{countZero: y == 0, countNegative: y < 0, countFloored: floored} {
		if is {
			t.counts[count]++
		}
	}
}

// calibrate computes the calibration of the prediction intervals from the conformal scores of the given dataset splits.
// It returns nil if they contain no target values.
func (s *numbers) calibrate(splits []*splitStats) *Intervals {
	counts, scores, pooled := make([]float64, countWords), make([]float64, len(splits[0].scores)), make([]float64, scoreBins)
	var records, lastValues float64
	for _, t := range splits {
		records, lastValues = records+float64(t.data.Records), accumulate(scores, t.scores)
		accumulate(pooled, t.scores)
		accumulate(counts, t.counts)
	}
	values, levels := total(pooled), s.Quantiles
	if values == 0 {
		return nil
	}
	below, above := levels[0], 1-levels[len(levels)-1]
	c := &Intervals{Level: Round(1-below-above, 1e6), Zeros: counts[countZero] > 0 && counts[countNegative] == 0,
		Uncalibrated: total(pooled[:binsPerUnit+1]) / values}
	if last := splits[len(splits)-1]; last.calibration != nil && lastValues > 0 {
		c.Checked = new(float64(uint32(last.counts[countCovered])) / lastValues)
	}
	// If the data are never negative, an interval that starts at 0 cannot miss on its lower side. Leave such intervals
	// out of the miss rate that is allowed below. Otherwise the calibration would let the upper side miss more often to
	// make up for them.
	if c.Zeros {
		below = float64(below * (1 - counts[countFloored]/values))
	}
	rows := records + float64(s.Size/s.Columns-1) // Overlapping windows repeat their values, so count the distinct rows.
	wanted := min((1-below-above)*(rows+1)/rows, 1)
	overall := quantile(pooled, wanted)
	c.Calibrated = wanted
	for group := range slices.Chunk(scores, scoreBins) {
		factor := overall
		if total(group) > 0 {
			factor += float64((quantile(group, wanted) - overall) * (records / (records + pooledWeight)))
		}
		c.Factors = append(c.Factors, Round(max(factor, minFactor), 100))
	}
	return c
}

// accumulate adds counts[i] to sums[i % len(sums)], and returns the total of the counts.
func accumulate(sums []float64, counts []int32) (all float64) {
	for i, n := range counts {
		sums[i%len(sums)] += float64(uint32(n))
		all += float64(uint32(n))
	}
	return all
}

func total(counts []float64) (all float64) {
	for _, n := range counts {
		all += n
	}
	return all
}

// quantile takes a histogram of conformal scores, which are the factors by which prediction intervals must be scaled to
// cover their targets. It returns the smallest factor that covers the given fraction of the targets.
func quantile(bins []float64, fraction float64) float64 {
	left := float64(fraction * total(bins))
	for bin, n := range bins {
		if left -= n; left <= 0 {
			return float64(bin) / binsPerUnit
		}
	}
	return float64(len(bins)-1) / binsPerUnit
}

// Round rounds x to a multiple of 1/parts.
func Round(x, parts float64) float64 { return math.Round(x*parts) / parts }
