package detector

import (
	"errors"
	"math"
	"slices"
)

// Scales holds the statistics of training rows that normalize anomaly scores.
type Scales struct {
	Rows int `json:"rows"`
	// Features has the deviation of the residual of each number, and the frequency of each other feature.
	Features []float64 `json:"features"`
	// Error is the reconstruction error of a row with the score 1.
	Error float64 `json:"error"`
}

const (
	// usualRows is the fraction of the measured rows that have a score of at most 1.
	usualRows = 0.95
)

// unseen returns the frequency of a value that no row has.
func (s *Scales) unseen() float64 { return 0.5 / float64(max(s.Rows, 100)+1) }

// SetScales makes the detector use scales. It has rough ones until then.
func (d *Detector) SetScales(s Scales) error {
	if len(s.Features) != d.width || !(s.Error > 0 && slices.Min(s.Features) > 0) {
		return errors.New("the scales of its anomaly scores do not fit its columns")
	}
	d.scales = s
	return nil
}

// Measure returns the scales of at least one row. x and its reconstruction y are (rows, Width).
func (d Detector) Measure(x, y []float32) Scales {
	rows := len(x) / d.width
	d.scales = Scales{Rows: rows, Features: make([]float64, d.width)}
	for i, v := range x {
		d.scales.Features[i%d.width] += float64(v)
	}
	for i, count := range d.scales.Features {
		d.scales.Features[i] = (count + 0.5) / float64(rows+1)
	}
	errs := make([]float64, rows)
	for i := range d.columns {
		c := &d.columns[i]
		for _, p := range c.parts {
			if p.kind != oneHot && p.kind != flag {
				d.scales.Features[p.from] = d.deviation(c, p.from, x, y)
			}
		}
		for row := range errs {
			_, e := d.columnError(c, x[row*d.width:], y[row*d.width:])
			errs[row] += e
		}
	}
	d.scales.Error = max(quantile(errs, usualRows), 1)
	return d.scales
}

// deviation returns the root mean square of the residuals of a feature. A quantile would be near 0 in a
// column that mostly has one value, and make all others outliers.
func (d *Detector) deviation(c *column, feature int, x, y []float32) float64 {
	sum, n := 0.0, 0.0
	for row := 0; row < len(x); row += d.width {
		if r := float64(x[row+feature] - y[row+feature]); r-r == 0 && !c.isMissing(x[row:]) {
			sum, n = sum+squared(r), n+1
		}
	}
	return math.Sqrt(sum/max(n, 1) + squared(minDeviation))
}

// quantile sorts the finite values and returns a quantile of them, or 0 if there are none.
func quantile(values []float64, level float64) float64 {
	if values = slices.DeleteFunc(values, func(v float64) bool { return v-v != 0 }); len(values) == 0 {
		return 0
	}
	slices.Sort(values)
	return values[int(level*float64(len(values)-1))]
}
