// Package detector scores how unusual the rows of a table are. A row has two reasons to be unusual, which add up
// to its squared score.
//
// Its residual is large if a column contradicts the others. An autoencoder that was trained with masking predicts
// each column from the others, so it cannot copy an unusual value. That takes a forward pass per column, and at
// most maxPasses; any other autoencoder takes one pass. The error of a column is in the units of a squared
// z-score: for a number its squared residual in deviations, and for a category 2 ln(p of the likeliest value /
// p of the value). Only the excess over a limit counts, so many columns do not drown one that is wrong.
//
// Its distance is large if it lies apart from most rows. That is the sum of all errors and of the squared distances of
// the numbers from their medians. The medians find anomalies that the model has learned, even if these are so many
// and alike that they are each other's neighbors. A smaller term is the mean Manhattan distance to the nearest
// tenth of at most maxCenters centers, each the mean of a few similar training rows.
//
// Earlier releases have some of these terms. Scales without a Sample, of release 0.4, give the sum of the errors and
// of the distances from the medians. A Sample with a Threshold, of release 0.5, gives the excess and the distance to the centers.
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
	// maxPasses bounds the forward passes per row. Wider tables mask several columns at once.
	maxPasses = 16
	// minDeviation bounds the deviation of a residual from below, in the units of the features.
	minDeviation = 0.05
	// ownWeight is the weight of a value's distance from the median. contextWeight is that of a discrete value's
	// probability beside its frequency, as the outputs of the model understate how rare a combination is.
	ownWeight, contextWeight = 2, 2
	// The limit of a column's error is limitFactor times the largest of a usual row. An excess of that largest
	// error adds excessWeight to the error of the row, which is about 1 for a usual one.
	limitFactor, excessWeight = 2, 2
	// The distance to the centers is a fraction of that 1: the least if all columns have a distance from their
	// median, and the most if none has.
	minCentersWeight, maxCentersWeight = 0.1, 0.5
	// changedError is added for a change in a constant column. It gives a score of about 30.
	changedError = 1000
	// smoothing is the weight of a value's frequency in its probability, beside the model's output.
	smoothing = 0.01
	// Causes are at most maxCauses columns; all but the first have at least minFraction of the error.
	maxCauses, minFraction = 3, 0.1
)

// Detector scores the rows of one table.
type Detector struct {
	columns []column
	width   int
	masks   bool // the model was trained with masking
	logits  bool // its output lacks the sigmoid of its loss
	scales  Scales
}

// New returns the detector of a job that finds anomalies, and nil for any other.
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

// Reconstruct returns the reconstruction of the rows x (rows, Width). predict is that of nn.Executor.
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

// Cause is a column with its fraction of a row's error, and the expected value: a float64, a string or nil.
type Cause struct {
	Name     string
	Fraction float64
	Expected any
}

// Result says how unusual a row is. The squares of Residual and Distance add up to that of Score; both are 0
// if the scales have no Sample.
type Result struct {
	Score, Residual, Distance float64
	Causes                    []Cause
}

// Score judges the row x, whose reconstruction is y.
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

// judged is a column of a row, with its part of the row's error.
type judged struct {
	*column
	worst part
	error float64
}

// judge returns the columns of a row, and the two terms of its error.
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

// centersWeight returns the weight of the distance to the centers.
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

// fromMedian returns the weighted squared distance of a number from its median, if its encoding tells it.
func (c *column) fromMedian(x []float32) float64 {
	if !c.Tails {
		return 0
	}
	return float64(ownWeight * squared(float64(x[c.from])))
}

// columnError returns the part of a column that has the largest error, and that error. Of a missing
// value only its absence counts.
func (d *Detector) columnError(c *column, x, y []float32) (worst part, largest float64) {
	if c.isMissing(x) {
		return c.parts[0], d.flagError(c.to-1, x, y)
	}
	worst = c.parts[0]
	for _, p := range c.parts {
		if e := d.partError(c, p, x, y); !(e <= largest) { // also if it is NaN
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
	if p.kind == trend { // its feature is clipped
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

// surprise returns the error of a discrete value from its frequency and the model's output, each with the
// largest of any value.
func surprise(frequency, maxFrequency float64, output, maxOutput float32) float64 {
	probability := func(output float32, frequency float64) float64 {
		return float64((1-smoothing)*float64(min(max(output, 0), 1))) + float64(smoothing*frequency)
	}
	given := detmath.Log(probability(maxOutput, maxFrequency) / probability(output, frequency))
	return 2 * max(float64(contextWeight*given)+detmath.Log(maxFrequency/frequency), 0)
}
