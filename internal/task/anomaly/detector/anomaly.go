// Package detector scores how unusual the rows of a table are. A row's squared score is the sum of two terms, the
// residual and the distance.
//
// The residual is large if one column contradicts the others. An autoencoder that was trained with masking predicts
// each column from the other columns, so it cannot copy an unusual value. That takes one forward pass per column, up to
// maxPasses. Any other autoencoder takes a single pass. A column's error has the units of a squared z-score. For a
// number, it is the squared difference from the prediction, in standard deviations. For a category, it is 2 ln(p of the
// most likely value / p of the actual value). Only the part of an error above a limit counts, so that many normal
// columns do not drown out one wrong column.
//
// The distance is large if the row lies far from most rows. Its main part is the sum of all column errors and of the
// squared distances of the numbers from their medians. The medians reveal anomalies that the model has learned to
// reconstruct, even if they are so numerous and similar that they are each other's nearest neighbors. A smaller part is
// the mean Manhattan distance to the nearest tenth of the centers. There are at most maxCenters centers, and each is
// the mean of a few similar training rows.
//
// Models of earlier releases use only some of these terms. For release 0.4, whose [Scales] have no Sample, the score is
// the sum of the errors and of the distances from the medians. For release 0.5, whose [Sample] has a Threshold, it is
// the excess error plus the distance to the centers.
package detector

import (
	"cmp"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/numerics/detmath"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

const (
	// maxPasses is the maximum number of forward passes per row. Tables with more columns mask several columns in each
	// pass.
	maxPasses = 16
	// minDeviation is the lower limit for the standard deviation of a feature's prediction error, in the units of the
	// encoded features.
	minDeviation = 0.05
	// ownWeight and contextWeight are weights in the anomaly score. ownWeight applies to a number's distance from its
	// column's median. contextWeight applies to the model's probability for a discrete value, relative to the value's
	// overall frequency. It is above 1 because the model's outputs understate how rare a combination is.
	ownWeight, contextWeight = 2, 2
	// limitFactor and excessWeight determine how much a badly predicted column adds to the residual term of the anomaly
	// score. The column's prediction error is measured in units of Sample.Largest, which is the largest column error of
	// a typical row. Only the excess over limitFactor counts, and is multiplied by excessWeight. For comparison, the
	// total error of a typical row is about 1.
	limitFactor, excessWeight = 2, 2
	// Part of a row's anomaly score is its distance to the centers, which are means of similar training rows. These
	// constants bound the weight of that distance. The weight is lowest if every column is also scored by its distance
	// from the median, and highest if no column is.
	minCentersWeight, maxCentersWeight = 0.1, 0.5
	// changedError is the error that is added if a column that was constant in training has a different value. It is in
	// units of Scales.Error, so it gives a score of about 30.
	changedError = 1000
	// smoothing is the weight with which a value's overall frequency is mixed into the probability that the model
	// predicts for it.
	smoothing = 0.01
	// At most maxCauses columns are reported as the causes of a row's score. All but the first must contribute at least
	// minFraction of the row's error.
	maxCauses, minFraction = 3, 0.1
)

// Detector scores the rows of one table.
type Detector struct {
	columns []column
	width   int
	masks   bool // true if the model was trained with masked inputs
	logits  bool // true if the model outputs logits, to which a sigmoid must still be applied
	scales  Scales
}

// New returns the detector for an anomaly detection job, and nil for any other job.
func New(spec *job.Spec, plan *nn.Plan, data *shard.Manifest) *Detector {
	if spec == nil || data == nil || !spec.FindsAnomalies() {
		return nil
	}
	mask, _ := spec.Net.Recipe.Fields["mask"].(float64)
	output := plan.Outputs()[0]
	d := &Detector{masks: mask > 0, logits: output.BaseLoss == "binary_cross_entropy" && output.Kind != "sigmoid"}
	for _, c := range data.Fit.Columns {
		d.columns = append(d.columns, newColumn(c, d.width))
		d.width += c.Width()
	}
	d.scales = Scales{Features: slices.Repeat([]float64{0.5}, d.width), Error: float64(len(d.columns))}
	return d
}

// Width returns the number of features of a row.
func (d *Detector) Width() int { return d.width }

// Reconstruct returns the autoencoder's reconstruction of the rows in x, which has Width features per row. predict runs
// the network, as nn.Executor.Predict does.
func (d *Detector) Reconstruct(x []float32, predict func(*nn.Batch, int) ([]float32, error)) ([]float32, error) {
	forward := func(x []float32) ([]float32, error) {
		y, err := predict(&nn.Batch{Inputs: []nn.Column{{F32: x}}}, len(x)/d.width)
		for i := 0; d.logits && i < len(y); i++ {
			y[i] = float32(1 / (1 + detmath.Exp(-float64(y[i]))))
		}
		return y, err
	}
	x = d.scales.Sample.clamp(x)
	if !d.masks {
		y, err := forward(x)
		return slices.Clone(y), err
	}
	expected, masked := make([]float32, len(x)), make([]float32, len(x))
	for pass := range min(len(d.columns), maxPasses) {
		each := func(f func(from, to int)) {
			for row := 0; row < len(x); row += d.width {
				for i := pass; i < len(d.columns); i += maxPasses {
					f(row+d.columns[i].from, row+d.columns[i].to)
				}
			}
		}
		copy(masked, x)
		each(func(from, to int) { clear(masked[from:to]) })
		y, err := forward(masked)
		if err != nil {
			return nil, err
		}
		each(func(from, to int) { copy(expected[from:to], y[from:to]) })
	}
	return expected, nil
}

// Cause is a column that contributes to a row's score. Fraction is its part of the row's error. Expected is the value
// that the model predicted: a float64, a string or nil.
type Cause struct {
	Name     string
	Fraction float64
	Expected any
}

// Result describes how unusual a row is. Score² = Residual² + Distance², except that Residual and Distance are both 0
// if the detector's Scales have no Sample.
type Result struct {
	Score, Residual, Distance float64
	Causes                    []Cause
}

// Score computes the anomaly score of the row x, given its reconstruction y.
func (d *Detector) Score(x, y []float32) (r Result) {
	all, residual, distance := d.judge(x, y)
	sum := residual + distance
	slices.SortStableFunc(all, func(a, b judged) int { return cmp.Compare(b.error, a.error) })
	for i, c := range all[:min(len(all), maxCauses)] {
		if fraction := c.error / sum; fraction >= minFraction || i == 0 && fraction > 0 {
			r.Causes = append(r.Causes, Cause{c.Name, fraction, c.describe(c.worst, y)})
		}
	}
	if r.Score = math.Sqrt(sum / d.scales.Error); d.scales.Sample != nil {
		r.Residual, r.Distance = math.Sqrt(residual/d.scales.Error), math.Sqrt(distance/d.scales.Error)
	}
	return r
}

// judged is a column together with its contribution to one row's error.
type judged struct {
	*column
	worst part
	error float64
}

// judge returns each column's contribution to a row's error, which determines the anomaly score. It also returns the
// error's two terms: residual is large if a column contradicts the others, and distance is large if the row lies far
// from most rows. x is the row, and y is its reconstruction.
//
// A vector column is unusual if one element is unexpected, or if the whole vector is far from similar rows. A value in
// a list column is scored like a category, except that a value that did not occur in training does not raise the score.
func (d *Detector) judge(x, y []float32) (all []judged, residual, distance float64) {
	s, weight := d.scales.Sample, d.centersWeight()
	all = make([]judged, len(d.columns))
	for i := range all {
		c := &d.columns[i]
		worst, e := d.columnError(c, x, y)
		own := 0.0
		if s != nil {
			if e, own = s.weigh(e, c.fromMedian(x), 1-weight); c.isConstant() && !c.isMissing(x) && s.isBeyond(x, c.from) {
				e += float64(changedError * d.scales.Error)
			}
		}
		all[i], residual, distance = judged{c, worst, e + own}, residual+e, distance+own
	}
	if s == nil {
		return all, residual, 0
	}
	gaps := s.gaps(x[:d.width])
	total := sumOf(gaps)
	for i, c := range all {
		all[i].error += float64(weight * (float64(sumOf(gaps[c.from:c.to])*total) / squared(s.Distance)))
	}
	return all, residual, distance + float64(weight*squared(total/s.Distance))
}

// centersWeight returns the weight that the distance to the centers (means of similar training rows) has in a row's
// error.
func (d *Detector) centersWeight() float64 {
	if !d.scales.Sample.SumsErrors() {
		return 1
	}
	others := 0
	for i := range d.columns {
		if !d.columns[i].Tails {
			others++
		}
	}
	return minCentersWeight + (maxCentersWeight-minCentersWeight)*float64(others)/float64(len(d.columns))
}

// fromMedian returns the weighted squared distance of a numeric column's value from its median. It returns 0 if the
// column's encoding does not preserve that distance.
func (c *column) fromMedian(x []float32) float64 {
	if !c.Tails {
		return 0
	}
	return float64(ownWeight * squared(float64(x[c.from])))
}

// columnError returns the worst predicted part of a column, and that part's error. A part is a group of the column's
// features that are scored together, such as a one-hot encoding. If the value is missing, only the fact that it is
// missing is scored.
func (d *Detector) columnError(c *column, x, y []float32) (worst part, largest float64) {
	if c.isMissing(x) {
		return c.parts[0], d.flagError(c.to-1, x, y)
	}
	worst = c.parts[0]
	for _, p := range c.parts {
		if e := d.partError(c, p, x, y); !(e <= largest) { // The negated comparison is also true if the error is NaN.
			worst, largest = p, e
		}
	}
	return worst, largest
}

func (c *column) isMissing(x []float32) bool { return c.Indicator && x[c.to-1] != 0 }

func (d *Detector) partError(c *column, p part, x, y []float32) float64 {
	switch p.kind {
	case oneHot:
		return d.oneHotError(p, x, y)
	case flag:
		return d.flagError(p.from, x, y)
	}
	v, own := float64(x[p.from]), 0.0
	if p.kind == trend { // The encoded time is softly clipped, so undo the clipping first.
		z := v / math.Sqrt(max(1-squared(v/c.Clip), 1e-9))
		own = 2 * detmath.Log(float64(math.Abs(z)/2)+math.Sqrt(1+squared(z/2)))
	} else if c.Tails && d.scales.Sample == nil {
		own = v
	}
	return squared((v-float64(y[p.from]))/d.scales.deviation(p.from, y[p.from])) + float64(ownWeight*squared(own))
}

func squared(z float64) float64 { return float64(z * z) }

func (d *Detector) oneHotError(p part, x, y []float32) float64 {
	frequency, expected := d.scales.unseen(), float32(0)
	if i := slices.Index(x[p.from:p.to], 1); i >= 0 {
		frequency, expected = d.scales.Features[p.from+i], y[p.from+i]
	}
	return surprise(frequency, slices.Max(d.scales.Features[p.from:p.to]), expected, slices.Max(y[p.from:p.to]))
}

func (d *Detector) flagError(at int, x, y []float32) float64 {
	frequency, expected := d.scales.Features[at], y[at]
	if x[at] == 0 {
		frequency, expected = 1-frequency, 1-expected
	}
	return surprise(frequency, max(frequency, 1-frequency), expected, max(expected, 1-expected))
}

// surprise measures how unexpected a discrete value is, from its frequency in the training rows and the model's output
// for it. The frequency and the output are each compared with their maximum over all possible values.
func surprise(frequency, maxFrequency float64, output, maxOutput float32) float64 {
	probability := func(output float32, frequency float64) float64 {
		return float64((1-smoothing)*float64(min(max(output, 0), 1))) + float64(smoothing*frequency)
	}
	given := detmath.Log(probability(maxOutput, maxFrequency) / probability(output, frequency))
	return 2 * max(float64(contextWeight*given)+detmath.Log(maxFrequency/frequency), 0)
}
