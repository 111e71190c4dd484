package detector

import (
	"errors"
	"slices"
)

// Scales holds the statistics of training rows that normalize anomaly scores.
type Scales struct {
	Rows int `json:"rows"`
	// Features holds one statistic per encoded feature. For a discrete feature, it is the frequency in the training
	// rows. For a numeric feature, it is the standard deviation of the prediction error, unless Sample.Deviations
	// provides that.
	Features []float64 `json:"features"`
	// Error normalizes anomaly scores: a row whose total error equals this value gets the score 1.
	Error float64 `json:"error"`
	// Sample holds further statistics about the distribution of the training rows. It is nil in models of release 0.4.
	Sample *Sample `json:"sample,omitempty"`
}

const (
	// usualRows is the fraction of the sampled training rows that get a score of at most 1.
	usualRows = 0.95
	// minLargest and minError keep the statistics that normalize anomaly scores away from zero, which matters for
	// tables whose rows are all equal. minLargest is the lower limit for Sample.Largest and Sample.Total, and minError
	// is the lower limit for Scales.Error.
	minLargest, minError = 1, 0.5
)

// unseen returns the frequency that is assumed for a value that occurs in no training row.
func (s *Scales) unseen() float64 { return 0.5 / float64(max(s.Rows, 100)+1) }

// SetScales sets the statistics that normalize the detector's scores. Until it is called, the detector uses rough
// defaults.
func (d *Detector) SetScales(s Scales) error {
	if len(s.Features) != d.width || !(s.Error > 0 && slices.Min(s.Features) > 0) {
		return errors.New("the model file is damaged: the statistics that scale its anomaly scores do not match its columns. Restore " +
			"the file, or train the model again")
	}
	if s.Sample != nil && !s.Sample.fits(d.width) {
		return errors.New("the model file is damaged: the sample rows that it uses for anomaly scores do not match its columns. Restore " +
			"the file, or train the model again")
	}
	d.scales = s
	return nil
}

// deviation returns the standard deviation of a feature's prediction error when the predicted value is y.
func (s *Scales) deviation(feature int, y float32) float64 {
	if s.Sample == nil || len(s.Sample.Deviations[feature]) == 0 {
		return s.Features[feature]
	}
	return interpolate(s.Sample.Deviations[feature], float64(y))
}

// Measure computes the statistics that normalize anomaly scores, from the training rows x and their reconstructions y.
// Both have Width features per row. There must be at least one row, and the rows must be in random order.
func (d Detector) Measure(x, y []float32) Scales {
	rows, s := len(x)/d.width, newSample(x, d.width)
	d.scales = Scales{Rows: rows, Features: make([]float64, d.width), Error: 1, Sample: s}
	for i, v := range x {
		d.scales.Features[i%d.width] += float64(v)
	}
	for i, count := range d.scales.Features {
		d.scales.Features[i] = (count + 0.5) / float64(rows+1)
	}
	for i := range d.columns {
		for _, p := range d.columns[i].parts {
			if p.kind != oneHot && p.kind != flag {
				d.scales.Features[p.from], s.Deviations[p.from] = minDeviation, deviations(d.residuals(&d.columns[i], p.from, x, y))
			}
		}
	}
	usual := func(rows int, f func(x, y []float32) float64) float64 {
		values := make([]float64, rows)
		for row := range values {
			values[row] = f(x[row*d.width:][:d.width], y[row*d.width:])
		}
		return quantile(values, usualRows)
	}
	s.Largest, s.Total = max(usual(rows, d.largestError), minLargest), max(usual(rows, d.totalError), minLargest)
	s.Distance = max(usual(min(rows, maxPool), func(x, _ []float32) float64 { return sumOf(s.gaps(x)) }), minDeviation)
	d.scales.Error = max(usual(rows, func(x, y []float32) float64 {
		_, residual, distance := d.judge(x, y)
		return residual + distance
	}), minError)
	return d.scales
}

func (d *Detector) largestError(x, y []float32) (largest float64) {
	for i := range d.columns {
		_, e := d.columnError(&d.columns[i], x, y)
		largest = max(largest, e)
	}
	return largest
}

func (d *Detector) totalError(x, y []float32) (sum float64) {
	for i := range d.columns {
		_, e := d.columnError(&d.columns[i], x, y)
		sum += e + d.columns[i].fromMedian(x)
	}
	return sum
}

// residuals returns the actual and predicted values of a feature for all rows in which its column is not missing and
// their difference is finite.
func (d *Detector) residuals(c *column, feature int, x, y []float32) (all []residual) {
	for row := 0; row < len(x); row += d.width {
		if r := x[row+feature] - y[row+feature]; r-r == 0 && !c.isMissing(x[row:]) {
			all = append(all, residual{float64(x[row+feature]), float64(y[row+feature])})
		}
	}
	return all
}

// quantile sorts the finite values and returns a quantile of them, or 0 if there are none.
func quantile(values []float64, level float64) float64 {
	if values = slices.DeleteFunc(values, func(v float64) bool { return v-v != 0 }); len(values) == 0 {
		return 0
	}
	slices.Sort(values)
	return values[int(level*float64(len(values)-1))]
}
