package nn

import (
	"fmt"
	"math"
	"slices"
	"unsafe"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/engine/graph"
	"github.com/lockstep-ml/lockstep/internal/engine/quant"
	"github.com/lockstep-ml/lockstep/internal/engine/training"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// maxUnderflow is the fraction of a parameter's gradient that must underflow before a warning is given. It must be
// above a third, because a third of an attention layer's bias has a gradient of 0, apart from rounding errors.
const maxUnderflow = 0.5

// smallRow is a threshold for parameters that have one row per token. The underflow check ignores a row whose gradient
// is below this fraction of the parameter's largest gradient.
//
// The gradient of a token other than the target is proportional to the token's probability. Most rows of a trained
// language model therefore underflow, but they have nothing to learn from the batch anyway. Badly scaled inputs are
// still detected in the remaining rows.
const smallRow = 1.0 / 1024

// Underflow checks whether much of some parameter's gradient is so small that it is lost when gradients are converted
// to integers. It returns a warning if so, and otherwise "".
//
// For the check, it computes a float gradient for a few records from the first lane (slice) of batch b. It needs no
// other rank, and does not change the State. Do not call it between Gradient and Commit.
func (t *Trainer) Underflow(b *Batch) (string, error) {
	if !t.plan.g.Spec.Exact || t.plan.g.HasBatchLoss() {
		return "", nil
	}
	views, err := t.floatGradient(b)
	if err != nil {
		return "", err
	}
	p := t.plan
	worst, fraction := 0, 0.0
	for _, j := range p.g.Order {
		g := views[j].Float
		top := t.grad.Eng.MaxAbs(g)
		if !graph.Finite(top) {
			return "", nil // Do not warn about a NaN or infinite gradient here, because Commit will report it as an error.
		}
		// Rounding to nearest loses every element below half of the integer step size. Stochastic rounding preserves
		// small elements on average, but an element that is rounded to 0 in 63 of 64 steps is mostly noise.
		threshold := math.Ldexp(0.5, training.Exponent(top)+p.g.FixedPoint().Margin(j)-p.g.FixedPoint().Shift(j))
		if bits := p.g.FixedPoint().StepBits(); bits < 32 {
			threshold = max(threshold, quant.Unit(float64(quant.Range(t.grad.Eng, g, bits, 1)), bits, 1)) / 64
		}
		if p.g.FixedPoint().HasVocabulary(j) {
			clearSmallRows(t.grad.Eng, g, p.g.Params[j].Columns(), top*smallRow)
		}
		if f := quant.Underflow(g, float32(threshold)); f > fraction {
			worst, fraction = j, f
		}
	}
	if fraction < maxUnderflow {
		return "", nil
	}
	width, advice := 32, "use "+remedy.Set("arithmetic", "fast")
	if p.g.QuantizedSteps() {
		width, advice = p.g.Spec.GradientBits, "set gradients to a wider integer type"
	}
	return fmt.Sprintf("%.0f %% of the gradient of %s underflows in int%d, because other elements are far larger, so these weights hardly learn; "+
		"normalize the inputs, or %s", 100*fraction, p.g.Params[worst].FullName, width, advice), nil
}

// clearSmallRows zeroes the rows of g whose elements are all below a limit.
func clearSmallRows(eng *tensor.Engine, g []float32, columns int, limit float32) {
	for row := range slices.Chunk(g, columns) {
		if eng.MaxAbs(row) < limit {
			clear(row)
		}
	}
}

// floatGradient computes the float32 gradient of the summed loss over the first few records of b, and returns it for
// each parameter. The result is stored in the memory that normally holds the integer gradient.
func (t *Trainer) floatGradient(b *Batch) ([]tensor.Grad, error) {
	if err := t.exec.run.Check(b); err != nil {
		return nil, err
	}
	b = t.exec.run.Head(b, 0, false)
	k, g := t.exec.run.Back, t.grad
	if err := g.Begin(b, nil); err != nil {
		return nil, err
	}
	floats := &training.Gradient{Eng: g.Eng, Plan: g.Plan, MaxLanes: g.MaxLanes, Exponents: g.Exponents, Maxima: g.Maxima, Prefix: g.Prefix,
		Views: make([]tensor.Grad, len(g.Views))}
	for _, j := range t.plan.g.Order {
		v := &g.Views[j]
		floats.Views[j] = tensor.Grad{Float: unsafe.Slice((*float32)(unsafe.Pointer(unsafe.SliceData(v.Int))), len(v.Int)), Rows: v.Rows}
	}
	share, watch := k.Share, k.Watch
	k.Grad, k.Share, k.Watch = floats, nil, nil
	defer func() { k.Grad, k.Share, k.Watch = g, share, watch }()
	t.stats.Begin(b)
	return floats.Views, t.exec.run.Backpropagate(b, nil)
}
