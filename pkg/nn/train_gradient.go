package nn

import (
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/nn/internal/quant"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// lowestExponent is the exponent that all parameters start with. Gradients below 2^-64
// count as zero.
const lowestExponent = -64

// Bucket is a part of the flat gradient that is handed to the ring at once. Exactly
// one of its slices is set.
type Bucket struct {
	Int   []int32   // exact arithmetic; may hold several packed numbers in each element
	Float []float32 // fast arithmetic
	// Sparse marks the bucket with the rows of embeddings that the step looks up. Gradient changes
	// its length, which is the same on all ranks.
	Sparse bool
}

// gradient accumulates the gradients of the trained parameters. The dense sums are in ints in
// exact arithmetic, and in floats in fast arithmetic.
type gradient struct {
	eng      *tensor.Engine
	plan     *graphPlan
	maxLanes int

	exponents []int32 // e for each parameter; part of the replicated state

	ints      []int32
	floats    []float32
	zeroed    bool          // all dense sums are 0
	sparse    *sparseSums   // nil if no table is sparse
	views     []tensor.Grad // per parameter; those of frozen ones are empty
	maxima    []float32     // (params, maxLanes)
	each      []float64     // per network: the weight of one term in the mean
	buckets   []Bucket
	ends      []int         // where each bucket ends in the dense sums; Plan.trained for the sparse one
	sum       *quant.Vector // ints, and its packed form in the buckets; nil in fast arithmetic
	quantizer *quantizer    // nil if the sums of a step have 32 bits
}

func newGradient(eng *tensor.Engine, p *graphPlan, mem *tensor.Arena, maxLanes int) *gradient {
	g := &gradient{eng: eng, plan: p, maxLanes: maxLanes, exponents: make([]int32, len(p.params)), zeroed: true, sparse: newSparseSums(p),
		views: make([]tensor.Grad, len(p.params)), maxima: mem.Float32(len(p.params) * maxLanes), each: make([]float64, len(p.nets))}
	g.reset()
	if p.spec.Exact {
		g.sum = quant.NewVector(eng, mem, p.dense, p.spec.sumBits())
		g.ints = g.sum.Ints
	} else {
		g.floats = mem.Float32(p.dense)
	}
	for _, j := range p.order {
		if !p.params[j].sparse() {
			g.views[j] = g.dense(j)
		}
	}
	if p.quantizedSteps() {
		g.quantizer = newQuantizer(g, mem)
	}
	for from := 0; from < p.dense; from += quant.BucketSize {
		to := min(from+quant.BucketSize, p.dense)
		if g.ends = append(g.ends, to); p.spec.Exact {
			g.buckets = append(g.buckets, Bucket{Int: g.sum.Buckets[len(g.buckets)]})
		} else {
			g.buckets = append(g.buckets, Bucket{Float: g.floats[from:to]})
		}
	}
	if g.sparse != nil && p.local.steps == 0 {
		g.buckets, g.ends = append(g.buckets, g.sparse.bucket()), append(g.ends, p.trained)
	}
	return g
}

// dense returns the place of parameter j in the dense sums.
func (g *gradient) dense(j int) tensor.Grad {
	prm := &g.plan.params[j]
	if g.plan.spec.Exact {
		return tensor.Grad{Int: g.ints[prm.denseAt:][:prm.Size()]}
	}
	return tensor.Grad{Float: g.floats[prm.denseAt:][:prm.Size()]}
}

// reset returns the exponents to their start.
func (g *gradient) reset() {
	for j := range g.exponents {
		g.exponents[j] = lowestExponent
	}
}

// begin starts the step of a batch: it zeroes the sums and sets the scale of every parameter. If
// there are sparse tables, it finds their rows with share, which is nil if there is one rank.
func (g *gradient) begin(b *Batch, share func(words []int32) error) error {
	clear(g.maxima)
	if !g.zeroed { // the last gradient was not used in an update
		g.eng.Fill(g.floats, 0)
		g.eng.ClearInt(g.ints)
	}
	g.zeroed = false
	if g.sparse != nil {
		local := g.plan.local.steps > 0
		if local { // every lane is a batch of its own
			share = nil
		}
		if err := g.sparse.gather(b, share); err != nil {
			return err
		}
		if g.sparse.layOut(g.views); !local {
			g.buckets[len(g.buckets)-1] = g.sparse.bucket()
		}
	}
	for _, j := range g.plan.order {
		g.views[j].Scale = float32(math.Ldexp(1, g.plan.shift(j)-int(g.exponents[j])))
	}
	if g.quantizer != nil {
		g.quantizer.begin(b)
	}
	return nil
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

// average sets the factor that turns the sums of network n into mean gradients: one over the number
// of terms in its loss.
func (g *gradient) average(n int, s *stepStats) {
	switch {
	case g.plan.multiOutput(): // the backward pass has divided each loss
		g.each[n] = 1
	case s.terms(n) > 0:
		g.each[n] = 1 / s.terms(n)
	default:
		g.each[n] = 0
	}
}

// mean sets dst to the mean gradient of parameter j, from an element of its sums on.
func (g *gradient) mean(eng *tensor.Engine, dst []float32, j, from int) {
	each := g.each[g.plan.nodes[g.plan.params[j].node].net]
	if g.plan.spec.Exact {
		eng.Dequantise(dst, g.views[j].Int[from:], float32(math.Ldexp(each, int(g.exponents[j])-g.plan.shift(j))))
		return
	}
	copy(dst, g.views[j].Float[from:])
	eng.Scale(dst, float32(each))
}

// take does what mean does, and zeroes the sums while they are in the cache.
func (g *gradient) take(eng *tensor.Engine, dst []float32, j, from int) {
	if g.mean(eng, dst, j, from); g.plan.spec.Exact {
		eng.ClearInt(g.views[j].Int[from:][:len(dst)])
	} else {
		eng.Fill(g.views[j].Float[from:][:len(dst)], 0)
	}
}

// touched returns the range of the rows in the sums of sparse table j that lie within the elements
// from to to, exclusive, of the table. These are whole rows.
func (g *gradient) touched(j, from, to int) (first, end int) {
	rows, columns := g.views[j].Rows, g.plan.params[j].columns()
	first, _ = slices.BinarySearch(rows, int32(from/columns))
	end, _ = slices.BinarySearch(rows, int32(to/columns))
	return first, end
}

// expand sets dst to whole rows of the mean gradient of sparse table j, from an element of the table on.
func (g *gradient) expand(eng *tensor.Engine, dst []float32, j, from int) {
	rows, columns := g.views[j].Rows, g.plan.params[j].columns()
	clear(dst)
	for i, end := g.touched(j, from, from+len(dst)); i < end; i++ {
		g.mean(eng, dst[int(rows[i])*columns-from:][:columns], j, i*columns)
	}
}
