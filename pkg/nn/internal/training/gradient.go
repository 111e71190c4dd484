package training

import (
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/perf/cost"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/graph"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/quant"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/record"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Bucket is a part of the flat gradient that is handed to the ring at once. Exactly
// one of its slices is set.
type Bucket struct {
	Int   []int32   // exact arithmetic
	Float []float32 // fast arithmetic
	// Sparse marks the bucket with the rows of embeddings that the step looks up. Gradient changes
	// its length, which is the same on all ranks.
	Sparse bool
	// Bits, unless it is 0, says that the integers are small or often zero, and that Commit rounds their sum to
	// this width. allreduce.Ring.SumPacked then sends fewer bytes than SumInt32, with the same update.
	Bits int
}

// Gradient accumulates the gradients of the trained parameters. The dense sums are in ints in
// exact arithmetic, and in floats in fast arithmetic.
type Gradient struct {
	Eng      *tensor.Engine
	Plan     *graph.Plan
	MaxLanes int

	Exponents []int32 // e for each parameter; part of the replicated state

	Ints      []int32
	Floats    []float32
	Zeroed    bool          // all dense sums are 0
	Sparse    *sparseSums   // nil if no table is sparse
	Views     []tensor.Grad // per parameter; those of frozen ones are empty
	Maxima    []float32     // (params, maxLanes)
	each      []float64     // per network: the weight of one term in the mean
	Buckets   []Bucket
	Ends      []int      // where each bucket ends in the dense sums; Plan.Trained for the sparse one
	Quantizer *quantizer // nil if the sums of a step have 32 bits
}

// skew returns how many elements after the start of a cache line the dense gradient must begin, so that
// most of it belongs to parameters that begin on one. The bias of the last layer comes first, and would
// otherwise make the products of all other layers read and write across lines.
func skew(p *graph.Plan) int {
	const line = 16
	var aligned [line]int
	for _, j := range p.Order {
		if prm := &p.Params[j]; !prm.Sparse() {
			aligned[(line-prm.DenseAt%line)%line] += prm.Size()
		}
	}
	return slices.Index(aligned[:], slices.Max(aligned[:]))
}

// NewGradient allocates the sums for at most maxLanes local lanes.
func NewGradient(eng *tensor.Engine, p *graph.Plan, mem *tensor.Arena, maxLanes int) *Gradient {
	g := &Gradient{Eng: eng, Plan: p, MaxLanes: maxLanes, Exponents: make([]int32, len(p.Params)), Zeroed: true, Sparse: newSparseSums(p),
		Views: make([]tensor.Grad, len(p.Params)), Maxima: mem.Float32(len(p.Params) * maxLanes), each: make([]float64, len(p.Nets))}
	g.Reset()
	if p.Spec.Exact {
		from := skew(p)
		g.Ints = mem.Int32(from + p.Dense)[from:][:p.Dense:p.Dense]
	} else {
		g.Floats = mem.Float32(p.Dense)
	}
	for _, j := range p.Order {
		if !p.Params[j].Sparse() {
			g.Views[j] = g.dense(j)
		}
	}
	if p.QuantizedSteps() {
		g.Quantizer = newQuantizer(g)
	}
	for from, size := 0, bucketSize(p); from < p.Dense; from += size {
		to := min(from+size, p.Dense)
		if g.Ends = append(g.Ends, to); p.Spec.Exact {
			g.Buckets = append(g.Buckets, Bucket{Int: g.Ints[from:to], Bits: bucketBits(p)})
		} else {
			g.Buckets = append(g.Buckets, Bucket{Float: g.Floats[from:to]})
		}
	}
	if g.Sparse != nil {
		g.Buckets, g.Ends = append(g.Buckets, g.Sparse.bucket()), append(g.Ends, p.Trained)
	}
	return g
}

// bucketSize returns the number of elements in a bucket. Small networks get smaller ones, so that their all-reduce
// can overlap with the backward pass too. That changes no sum of integers, which are rounded in blocks of 64. Sums
// of floats depend on where buckets end.
func bucketSize(p *graph.Plan) int {
	if !p.Spec.Exact {
		return quant.BucketSize
	}
	return cost.BucketSize(p.Dense)
}

// bucketBits returns Bucket.Bits.
func bucketBits(p *graph.Plan) int {
	if p.QuantizedSteps() {
		return p.Spec.GradientBits
	}
	return 0
}

// dense returns the place of parameter j in the dense sums.
func (g *Gradient) dense(j int) tensor.Grad {
	prm := &g.Plan.Params[j]
	if g.Plan.Spec.Exact {
		return tensor.Grad{Int: g.Ints[prm.DenseAt:][:prm.Size()]}
	}
	return tensor.Grad{Float: g.Floats[prm.DenseAt:][:prm.Size()]}
}

// Begin starts the step of a batch: it zeroes the sums and sets the scale of every parameter. If
// there are sparse tables, it finds their rows with share, which is nil if there is one rank.
func (g *Gradient) Begin(b *record.Batch, share func(words []int32) error) error {
	clear(g.Maxima)
	if !g.Zeroed { // the last gradient was not used in an update
		g.Eng.Fill(g.Floats, 0)
		g.Eng.ClearInt(g.Ints)
	}
	g.Zeroed = false
	if g.Sparse != nil {
		if g.Plan.Local.Steps > 0 { // every lane is a batch of its own
			share = nil
		}
		if err := g.Sparse.gather(b, share); err != nil {
			return err
		}
		g.Sparse.layOut(g.Views)
		g.Buckets[len(g.Buckets)-1] = g.Sparse.bucket()
	}
	for _, j := range g.Plan.Order {
		g.Views[j].Scale = float32(math.Ldexp(1, g.Plan.FixedPoint().Shift(j)-int(g.Exponents[j])))
	}
	if g.Quantizer != nil {
		g.Quantizer.begin(b)
	}
	return nil
}

// Direct makes layers add to local lanes from to to, exclusive.
func (g *Gradient) Direct(from, to int) {
	for _, j := range g.Plan.Order {
		g.Views[j].Max = g.Maxima[j*g.MaxLanes+from : j*g.MaxLanes+to]
	}
	if g.Quantizer != nil {
		g.Quantizer.direct(from, to)
	}
}

// net returns the network of parameter j.
func (g *Gradient) net(j int) int { return g.Plan.Nodes[g.Plan.Params[j].Node].Net }

// Average sets the factor that turns the sums of network n into mean gradients: one over the number
// of terms in its loss.
func (g *Gradient) Average(n int, s *Stats) {
	switch {
	case g.Plan.MultiOutput(), g.Plan.SumsLoss(): // the backward pass has divided each of several losses
		g.each[n] = 1
	case s.Terms(n) > 0:
		g.each[n] = 1 / s.Terms(n)
	case g.Plan.HasRawLoss(): // records may have a loss although their divisors are 0
		g.each[n] = 1
	default:
		g.each[n] = 0
	}
}

// Mean sets dst to the mean gradient of parameter j, from an element of its sums on.
func (g *Gradient) Mean(eng *tensor.Engine, dst []float32, j, from int) {
	if g.Plan.Spec.Exact {
		eng.Dequantise(dst, g.Views[j].Int[from:], g.unit(j))
		return
	}
	copy(dst, g.Views[j].Float[from:])
	eng.Scale(dst, float32(g.each[g.net(j)]))
}

// unit returns the mean gradient that 1 stands for in the integer sums of parameter j.
func (g *Gradient) unit(j int) float32 {
	return float32(math.Ldexp(g.each[g.net(j)], int(g.Exponents[j])-g.Plan.FixedPoint().Shift(j)))
}

// take sets dst to Mean times a factor, and zeroes the sums while they are in the cache.
func (g *Gradient) take(eng *tensor.Engine, dst []float32, j, from int, factor float32) {
	if g.Plan.Spec.Exact {
		eng.Drain(dst, g.Views[j].Int[from:], g.unit(j), factor)
		return
	}

	g.Mean(eng, dst, j, from)
	eng.Fill(g.Views[j].Float[from:][:len(dst)], 0)
	if factor != 1 {
		eng.Scale(dst, factor)
	}
}

// touched returns the range of the rows in the sums of sparse table j that lie within the elements
// from to to, exclusive, of the table. These are whole rows.
func (g *Gradient) touched(j, from, to int) (first, end int) {
	rows, columns := g.Views[j].Rows, g.Plan.Params[j].Columns()
	first, _ = slices.BinarySearch(rows, int32(from/columns))
	end, _ = slices.BinarySearch(rows, int32(to/columns))
	return first, end
}

// Expand sets dst to whole rows of the mean gradient of sparse table j, from an element of the table on.
func (g *Gradient) Expand(eng *tensor.Engine, dst []float32, j, from int) {
	rows, columns := g.Views[j].Rows, g.Plan.Params[j].Columns()
	clear(dst)
	for i, end := g.touched(j, from, from+len(dst)); i < end; i++ {
		g.Mean(eng, dst[int(rows[i])*columns-from:][:columns], j, i*columns)
	}
}
