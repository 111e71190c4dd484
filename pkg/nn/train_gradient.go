package nn

import (
	"fmt"
	"math"
	"math/bits"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/nn/internal/quant"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// lowestExponent is the exponent that all parameters start with. Gradients below 2^-64
// count as zero.
const lowestExponent = -64

// margin is the number of powers of two by which a gradient may grow from one step to the next before
// the step must be repeated.
const margin = 2

// Bucket is a part of the flat gradient that is handed to the ring at once. Exactly
// one of its slices is set.
type Bucket struct {
	Int   []int32   // exact arithmetic; may hold several packed numbers in each element
	Float []float32 // fast arithmetic
}

// gradient accumulates the gradients of the trained parameters. In exact arithmetic ints holds
// the sums and floats the mean gradient before an update; in fast arithmetic floats holds both.
type gradient struct {
	eng      *tensor.Engine
	plan     *Plan
	maxLanes int

	exponents []int32 // e for each parameter; part of the replicated state

	ints      []int32
	floats    []float32
	views     []tensor.Grad // per parameter; those of frozen ones are empty
	none      tensor.Grad   // kernels skip it
	maxima    []float32     // (params, maxLanes)
	each      []float64     // per network: the weight of one term in the mean
	buckets   []Bucket
	ends      []int         // where each bucket ends in the flat buffer
	sum       *quant.Vector // ints, and its packed form in the buckets; nil in fast arithmetic
	quantizer *quantizer    // nil if the sums of a step have 32 bits
}

func newGradient(eng *tensor.Engine, p *Plan, mem *tensor.Arena, maxLanes int) *gradient {
	g := &gradient{eng: eng, plan: p, maxLanes: maxLanes, exponents: make([]int32, len(p.params)), floats: mem.Float32(p.trained),
		views: make([]tensor.Grad, len(p.params)), maxima: mem.Float32(len(p.params) * maxLanes), each: make([]float64, len(p.nets))}
	g.reset()
	if p.spec.Exact {
		g.sum = quant.NewVector(eng, mem, p.trained, p.spec.sumBits())
		g.ints = g.sum.Ints
	}
	for _, j := range p.order {
		if prm := &p.params[j]; p.spec.Exact {
			g.views[j].Int = g.ints[prm.offset:][:prm.Size()]
		} else {
			g.views[j].Float = g.floats[prm.offset:][:prm.Size()]
		}
	}
	if p.quantizedSteps() {
		g.quantizer = newQuantizer(g, mem)
	}
	for from := 0; from < p.trained; from += quant.BucketSize {
		to := min(from+quant.BucketSize, p.trained)
		b := Bucket{Float: g.floats[from:to]}
		if p.spec.Exact {
			b = Bucket{Int: g.sum.Buckets[len(g.buckets)]}
		}
		g.buckets, g.ends = append(g.buckets, b), append(g.ends, to)
	}
	return g
}

// reset returns the exponents to their start.
func (g *gradient) reset() {
	for j := range g.exponents {
		g.exponents[j] = lowestExponent
	}
}

// begin zeroes the sums and sets the scale of every parameter.
func (g *gradient) begin(b *Batch) {
	clear(g.maxima)
	if !g.plan.spec.Exact {
		g.eng.Fill(g.floats, 0)
		return
	}
	g.eng.ClearInt(g.ints)
	for _, j := range g.plan.order {
		g.views[j].Scale = float32(math.Ldexp(1, g.plan.shift(j)-int(g.exponents[j])))
	}
	if g.quantizer != nil {
		g.quantizer.begin(b)
	}
}

// direct makes layers add to local lanes from to to, exclusive.
func (g *gradient) direct(from, to int) {
	for _, j := range g.plan.order {
		g.views[j].Max = g.maxima[j*g.maxLanes+from : j*g.maxLanes+to]
	}
	if g.quantizer != nil {
		g.quantizer.direct(from, to)
	}
}

// shift returns k+e for parameter i: the number of bits that a gradient may have so that
// the sum over all lanes and uses fits an int32.
func (p *Plan) shift(i int) int {
	if p.tensorScaled(i) {
		return p.quantizedShift(i)
	}
	terms := p.spec.Lanes * max(p.params[i].Uses, 1)
	return 30 - bits.Len(uint(terms-1))
}

// exponent returns the smallest e with x < 2^e for x > 0, but at least lowestExponent,
// which it also returns for 0.
func exponent(x float32) int {
	if x == 0 {
		return lowestExponent
	}
	_, e := math.Frexp(float64(x))
	return max(e, lowestExponent)
}

// overflowed reports whether a gradient did not fit its exponent, and raises that. The step
// must then be repeated.
func (g *gradient) overflowed(s *stepStats) (repeat bool) {
	for _, j := range g.plan.order {
		if largest, _ := s.largest(j); g.plan.spec.Exact && exponent(largest) > int(g.exponents[j]) {
			g.exponents[j] = int32(exponent(largest) + margin)
			repeat = true
		}
	}
	return repeat
}

// follow adjusts the exponents to this step's gradients: up at once, down by one per step.
func (g *gradient) follow(s *stepStats) {
	for _, j := range g.plan.order {
		if largest, _ := s.largest(j); g.plan.spec.Exact && largest > 0 {
			g.exponents[j] = int32(max(exponent(largest)+margin, int(g.exponents[j])-1, lowestExponent))
		}
	}
}

// average turns the sums of network n into mean gradients: it divides them by the number of
// terms in its loss. In exact arithmetic it leaves that to mean, unless the update needs the
// whole gradient at once.
func (g *gradient) average(n int, s *stepStats) error {
	p, net := g.plan, &g.plan.nets[n]
	switch {
	case p.multiOutput(): // the backward pass has divided each loss
		g.each[n] = 1
	case s.terms(n) > 0:
		g.each[n] = 1 / s.terms(n)
	default:
		g.each[n] = 0
	}
	if !p.spec.Exact {
		for piece := range slices.Chunk(g.floats[net.begin:net.end], updatePiece*g.eng.Threads()) {
			if g.eng.Scale(piece, float32(g.each[n])); !finite(g.eng.SumSquares(piece)) {
				return fmt.Errorf("epoch %d step %d: %w", s.epoch, s.step, ErrNotFinite)
			}
		}
		return nil
	}
	for _, j := range p.order {
		if prm := &p.params[j]; net.whole() && p.nodes[prm.node].net == n {
			g.dequantize(g.floats[prm.offset:][:prm.Size()], j, 0)
		}
	}
	return nil
}

// mean returns n elements of the mean gradient of parameter j, starting at an element. They are
// valid until the next call.
func (g *gradient) mean(j, from, n int) []float32 {
	prm := &g.plan.params[j]
	net := &g.plan.nets[g.plan.nodes[prm.node].net]
	if !g.plan.spec.Exact || net.whole() {
		return g.floats[prm.offset+from:][:n]
	}
	piece := g.floats[net.begin:][:n] // stays in the cache
	g.dequantize(piece, j, from)
	return piece
}

func (g *gradient) dequantize(dst []float32, j, from int) {
	prm := &g.plan.params[j]
	scale := float32(math.Ldexp(g.each[g.plan.nodes[prm.node].net], int(g.exponents[j])-g.plan.shift(j)))
	g.eng.Dequantise(dst, g.ints[prm.offset+from:][:len(dst)], scale)
}

// norm returns the norm of the model's mean gradient. The order of summation does not depend on
// the number of threads.
func (g *gradient) norm() float64 {
	sum := 0.0
	for _, j := range g.plan.order {
		prm := &g.plan.params[j]
		for from := 0; from < prm.Size() && g.plan.nodes[prm.node].net == 0; from += updatePiece {
			sum += g.eng.SumSquares(g.mean(j, from, min(updatePiece, prm.Size()-from)))
		}
	}
	return math.Sqrt(sum)
}
