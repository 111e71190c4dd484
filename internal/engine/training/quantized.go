package training

import (
	"math"

	"github.com/lockstep-ml/lockstep/internal/engine/quant"
	"github.com/lockstep-ml/lockstep/internal/engine/record"
	"github.com/lockstep-ml/lockstep/internal/numerics/philox"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// quantizer reduces the gradient of every step to about 16, 8 or 4 bits per element, to save network traffic. Package
// quant describes the method.
//
// The gradient of a lane is rounded as soon as it is computed, so the step size must be chosen in advance. The
// quantizer therefore measures how many bits the last sums needed, and corrects each parameter's exponent for the next
// step.
type quantizer struct {
	g        *Gradient
	rounding []tensor.Rounding // the settings for the stochastic rounding of each parameter
	// streams holds the random streams for stochastic rounding, one for each of this rank's lanes (slices of the
	// batch).
	streams []philox.Stream
	// excess holds, for each parameter, the number of bits by which its last gradient sums exceeded the job's bit
	// width.
	excess []float64
	sums   quant.Rounder
}

func newQuantizer(g *Gradient) *quantizer {
	p := g.Plan
	q := &quantizer{g: g, rounding: make([]tensor.Rounding, len(p.Params)), streams: make([]philox.Stream, g.MaxLanes), excess: make([]float64, len(p.Params))}
	for _, j := range p.Order {
		q.rounding[j] = tensor.Rounding{Limit: quant.Limit, Base: uint64(j) << 32}
		g.Views[j].Round = &q.rounding[j]
	}
	return q
}

// begin sets up stochastic rounding for the step on batch b. It must be called after Gradient.Begin has set the scales.
func (q *quantizer) begin(b *record.Batch) {
	g := q.g
	// The random numbers depend on the lane and the step, but not on the rank that computes the lane.
	for i, lane := range b.Lanes {
		q.streams[i] = philox.New(g.Plan.Spec.Seed, philox.Round, b.Epoch+b.EpochOffset, b.Step+b.StepOffset, lane)
	}
	for _, j := range g.Plan.Order {
		g.Views[j].Scale *= 1 << tensor.RoundingBits
	}
}

// direct selects the random streams that stochastic rounding uses in the next backward pass. They belong to this rank's
// lanes (slices of the batch) in the range [from, to).
func (q *quantizer) direct(from, to int) {
	for j := range q.rounding {
		q.rounding[j].Streams = q.streams[from:to]
	}
}

// Finish rounds the sums over all lanes to the job's bit width, unless the all-reduce has already done so. It then
// measures how many bits the sums of each parameter needed.
func (q *quantizer) Finish() {
	g, spec := q.g, &q.g.Plan.Spec
	q.sums.Round(g.Eng, g.Ints, spec.GradientBits)
	if g.Sparse != nil {
		q.sums.Round(g.Eng, g.Sparse.ints, spec.GradientBits)
	}
	g.Eng.Parallel(q, len(g.Plan.Order), excessWork*len(g.Plan.Order))
}

// excessWork is the cost of quant.Excess for a typical parameter, measured in multiply-adds.
const excessWork = 1 << 19

// Run implements tensor.Tasks. Each task measures, for one parameter, by how many bits its summed gradient exceeds the
// job's bit width.
func (q *quantizer) Run(_ *tensor.Engine, i int) {
	p := q.g.Plan
	q.excess[p.Order[i]] = quant.Excess(q.g.Views[p.Order[i]].Int, p.Spec.GradientBits, p.Spec.Lanes)
}

// correction returns the amount to add to the exponent of parameter j, so that its sums approach the job's bit width.
// The amount is half of the number of excess bits in the last sums. It is rounded to an integer with dithering, because
// the average width could otherwise stay wrong by a fraction of a bit.
func (q *quantizer) correction(j, update int) int32 {
	_, dither := math.Modf(float64(float64(update) * math.Phi))
	return int32(math.Floor(float64(q.excess[j]/2) + dither))
}
