package heldout

import (
	"math"
	"math/bits"
	"slices"
)

// Intervals is a split conformal calibration of quantiles: it multiplies their distances from the median by a
// factor. The score of a held-out value is the factor at which the outermost quantiles just cover it. Scores
// have no unit, so series of all sizes pool them. Both sides share the factor: that a held-out period lay
// above its forecasts does not tell on which side the next one will.
type Intervals struct {
	// Level is the fraction of the values that the outermost quantiles are meant to cover.
	Level float64 `json:"level"`
	// Factors has the factor of step 1, of step 2, of steps 3 and 4, of steps 5 to 8, and so on.
	Factors []float64 `json:"factors"`
	// Zeros means that some held-out values were 0 and none was negative. A lowest quantile near 0 then becomes 0.
	Zeros bool `json:"zeros,omitempty"`
	// Uncalibrated is the fraction of all held-out values that the network's own quantiles cover.
	Uncalibrated float64 `json:"uncalibrated_coverage"`
	// Calibrated is the fraction of them that the factors are chosen to cover. It exceeds Level if there are few, or with Zeros.
	Calibrated float64 `json:"calibrated_coverage"`
	// Checked is the fraction of the test values that a calibration on the validation values alone covers. It is
	// nil unless the job has both sets.
	Checked *float64 `json:"checked_coverage,omitempty"`
}

// The counts of a tally, over the values of the targets. They have the range of a uint32.
const (
	countCovered  = iota // by the interval, after tally.calibration
	countZero            // the value is 0
	countNegative        // it is below 0
	countFloored         // the lowest quantile is nearZero or negative
	countWords
)

const (
	// Bin i counts the scores up to i/binsPerUnit, and the last one all higher ones too.
	binsPerUnit = 50
	scoreBins   = 8*binsPerUnit + 1
	// minFactor bounds how much a calm held-out period narrows the intervals.
	minFactor = 0.7
	// pooledWeight is the number of records that the factor of all steps counts as in that of a group.
	pooledWeight = 100
	// nearZero is in the units of the network, which are about standard deviations.
	nearZero = 0.1
)

func groupOf(step int) int { return bits.Len(uint(step)) }

// center returns the median of ascending quantiles or, if they lack it, the middle of their range.
func center(q, levels []float64) float64 {
	if i := slices.Index(levels, 0.5); i > 0 && i < len(q)-1 {
		return q[i]
	}
	return float64((q[0] + q[len(q)-1]) / 2)
}

// Apply calibrates the ascending quantiles of one number, at a step that counts from 0. c may be nil.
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

// addScore counts the score of a value under the network's quantiles.
func (t *tally) addScore(q []float64, y float64, step int, scale Scale) {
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
	if score < float64(bin)/binsPerUnit { // and not NaN
		bin = int(math.Ceil(score * binsPerUnit))
	}
	t.scores[groupOf(step)*scoreBins+bin]++
	for count, is := range [countWords]bool{countZero: y == 0, countNegative: y < 0, countFloored: floored} {
		if is {
			t.counts[count]++
		}
	}
}

// calibrate returns the calibration on the values of some splits, or nil if they have none.
func (s *numbers) calibrate(splits []*tally) *Intervals {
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
	if c.Zeros { // no value falls below 0, and the upper side must not miss more to make up for that
		below = float64(below * (1 - counts[countFloored]/values))
	}
	rows := records + float64(s.Size/s.Columns-1) // overlapping windows repeat their values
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

// accumulate adds counts to sums, which it goes round if there are more counts, and returns their total.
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

// quantile returns the smallest factor that covers a fraction of the scores in a histogram.
func quantile(bins []float64, fraction float64) float64 {
	left := float64(fraction * total(bins))
	for bin, n := range bins {
		if left -= n; left <= 0 {
			return float64(bin) / binsPerUnit
		}
	}
	return float64(len(bins)-1) / binsPerUnit
}

// Round rounds to a multiple of 1/parts.
func Round(x, parts float64) float64 { return math.Round(x*parts) / parts }
