package objective

import (
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/autodiff"
	"github.com/lockstep-ml/lockstep/internal/engine/metric"
	"github.com/lockstep-ml/lockstep/internal/engine/record"
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
)

// Pinball is the loss of quantile regression: max(q*(y-x), (q-1)*(y-x)) for every quantile level q. A NaN target is
// missing and adds nothing to the loss. If the field "mean" is set, one more output follows the quantiles. It predicts
// the mean, with the loss meanWeight*(y-x)^2.
//
//	x, dx  (B, size, width)      y  (B, size)
type Pinball struct {
	composedLoss
	size, width int
	levels      []float64
}

const quantileLoss = "quantile"

// meanWeight scales down the squared error of the predicted mean, so that outliers do not dominate the quantile loss.
const meanWeight = 0.1

func quantileKind() lossKind {
	return lossKind{
		Entry: schema.Entry{Name: quantileLoss, Class: schema.ClassLoss,
			Summary: "pinball loss, for quantile regression. The network has one output per quantile for each target value. Metrics use the quantile that is closest to the median",
			Fields: []schema.Field{
				schema.Field{Name: "quantiles", Type: schema.TypeNumbers, Summary: "the quantiles to predict, in ascending order, such as [0.1, 0.5, 0.9]"}.Over(0).Under(1).Needed().Nameless(),
				{Name: "mean", Type: schema.TypeBoolean, Summary: "also predicts the mean of each target value, in an extra output after its quantiles. " +
					"The loss of that output is a tenth of the squared error"},
			}},
		Fit: fitPinball,
	}
}

func fitPinball(s *LossSite) Loss {
	l := Pinball{size: s.Target.Size(), levels: s.Floats("quantiles")}
	outputs := "quantiles"
	l.width = len(l.levels)
	if s.Bool("mean") {
		l.width, outputs = l.width+1, "quantiles and the mean"
	}
	switch {
	case len(l.levels) == 0 || !slices.IsSorted(l.levels) || len(slices.Compact(slices.Clone(l.levels))) < len(l.levels):
		s.Fail("the quantiles %v are not in strictly ascending order; list each level once, from low to high, such as [0.1, 0.5, 0.9]", l.levels)
	case s.Target.Kind != record.TargetValue:
		s.Fail("quantile needs numbers as target, but the dataset has %s", targetName(s.Target))
	case shapes.Size(s.Out) != l.size*l.width:
		s.FailModel("the network's output has shape %s, but predicting %d %s for each number of the target takes %d outputs", shapes.String(s.Out), len(l.levels), outputs, l.size*l.width)
	default:
		s.Target.Incomplete = true
		l.composedLoss = s.compose([]int{l.size, l.width}, []int{l.size, 1}, l.terms)
		return l
	}
	return nil
}

func (l Pinball) terms(x, y autodiff.Value) autodiff.Value {
	pinball := func(d autodiff.Value) autodiff.Value {
		zero, q := x.Const(0), x.Const(l.levels...)
		return d.Greater(zero).Mul(x.Const(1).Sub(q)).Sub(zero.Greater(d).Mul(q)).Mul(d)
	}
	d, n := x.Sub(y), len(l.levels)
	if l.width == n {
		return pinball(d)
	}
	mean := d.Slice(1, n, n+1)
	return pinball(d.Slice(1, 0, n)).Pad(1, 0, 1).Add(mean.Mul(mean).Times(meanWeight).Pad(1, n, 0))
}

// PredictsMean reports whether a loss is the quantile loss with an output for the mean.
func PredictsMean(loss schema.Node) bool {
	return loss.Kind == quantileLoss && loss.Fields["mean"] == true
}

// OutputsPerNumber returns how many network outputs a loss reads for each regression target, such as one per quantile.
func OutputsPerNumber(loss schema.Node) int {
	if PredictsMean(loss) {
		return len(Quantiles(loss)) + 1
	}
	return max(len(Quantiles(loss)), len(declaredOutputs(loss)), 1)
}

// Quantiles returns the quantile levels of a quantile loss, or nil for any other loss.
func Quantiles(loss schema.Node) []float64 {
	if loss.Kind != quantileLoss {
		return nil
	}
	a, _ := quantileKind().Args(loss) // Ignore errors here: they are reported when the loss is set up.
	return a.Floats("quantiles")
}

// Estimates implements [Estimator]. It sorts the predicted quantiles of each regression target, as prediction does, and
// selects the quantile whose level is closest to the median.
func (l Pinball) Estimates(b *metric.Batch, scratch []float32) {
	middle, n := 0, l.width
	for i, level := range l.levels {
		if math.Abs(level-0.5) < math.Abs(l.levels[middle]-0.5) {
			middle = i
		}
	}
	copy(scratch, b.Logits)
	for i := range len(b.Logits) / n {
		slices.Sort(scratch[i*n:][:len(l.levels)])
		scratch[i] = scratch[i*n+middle]
	}
	b.Output, b.Cols = scratch[:len(b.Logits)/n], l.size
}

// coverage is the metric that measures the fraction of targets that lie between the lowest and the highest predicted
// quantile.
type coverage struct{ levels, width int }

func coverageKind() metricKind {
	return metricKind{
		higher: true,
		Entry:  metricEntry("coverage", "with the quantile loss, the fraction of targets between the lowest and the highest predicted quantile"),
		Fit: func(s *LossSite, loss Loss) metric.Metric {
			l, ok := loss.(Pinball)
			if !ok {
				s.Fail("coverage needs the quantile loss; use that loss, or remove the metric")
			}
			return coverage{len(l.levels), l.width}
		},
	}
}

func (coverage) Size() int { return 2 }

func (c coverage) Add(stats []float64, b *metric.Batch, from, to int) {
	for i := from * b.Cols; i < to*b.Cols; i++ {
		w, y, x := float64(b.Weight[i/b.Cols]), b.Y[i], b.Logits[i*c.width:][:c.levels]
		if !math.IsNaN(float64(y)) {
			stats[0] += w
		}
		if slices.Min(x) <= y && y <= slices.Max(x) {
			stats[1] += w
		}
	}
}

func (coverage) Value(stats []float64) float64 { return stats[1] / stats[0] }
