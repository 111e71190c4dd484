package training

import (
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/engine/graph"
	"github.com/lockstep-ml/lockstep/internal/engine/quant"
	"github.com/lockstep-ml/lockstep/internal/engine/record"
	"github.com/lockstep-ml/lockstep/internal/perf/cost"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// This file holds the main idea of lockstep: gradients are added as integers, so that their sum, and with it the
// trained model, does not depend on the number of workers. (The code calls the workers of a job its ranks.)
//
// # The problem
//
// Floating-point addition is not associative. In ordinary data-parallel training, each worker adds up the gradients of
// its own records, and an all-reduce adds up the results of the workers. With another number of workers the additions
// are grouped differently, the last bits of the sum change, and the two trainings drift apart.
//
// # Lanes
//
// A job splits every batch into a fixed number V of slices, called lanes. V belongs to the job and not to the cluster:
// one worker may compute all lanes, or V workers may compute one each. The gradient of a single lane is computed in
// float32, by kernels whose order of summation depends only on shapes. It is therefore bit-identical on every worker.
// What remains is to add the V gradients in a way that does not depend on their grouping.
//
// # Integers with a shared exponent
//
// Every parameter tensor has an exponent e, which is the same for all lanes and all workers. It is chosen so that the
// elements of a lane's gradient are expected to stay below 2^e in magnitude. Each element g is converted to an int32
// before it is added to anything from another lane:
//
//	q = round(g * 2^(Shift-e))      Shift = 30 - ceil(log2(V * uses))
//
// Here, uses is the number of times that a step adds to the parameter's gradient, which is more than 1 for tied
// weights, for example. Shift leaves enough high bits free that the sum of all terms stays within 2^30.
//
// This rounding involves only one lane, so it gives the same integer on any worker. The lanes are then combined by
// integer addition alone, which is exact and associative. A worker adds the integers of its own lanes, the all-reduce
// adds the results of the workers in whichever order suits it, and the total is always the same.
//
// For example, take V = 4 and e = 0, so that the scale is 2^28. The table follows one element of the gradient
// through two ways of grouping the lanes. The float sums differ, but the integer sums agree:
//
//	                            float32       int32
//	lane a                      0.75          201326592
//	lanes b, c and d, each      0.00000002            5
//
//	one worker:  ((a+b)+c)+d    0.75          201326607
//	two workers: (a+b)+(c+d)    0.75000006    201326607
//
// # A step
//
//  1. Begin zeroes the sums, and sets the scale 2^(Shift-e) of each parameter.
//  2. During the backward pass, the kernels convert the gradient of each lane and add it to the sums (see
//     tensor.Grad). They also record the largest |g| of each parameter in each lane.
//  3. The workers all-reduce the sums, bucket by bucket. They also exchange the maxima of all lanes (see Stats).
//  4. Overflowed checks from the maxima that the sums cannot have exceeded the range of int32. If they may have, it
//     raises e, and the step is repeated. That is rare, and no parameter has changed yet.
//  5. Mean converts the sums back to float32, and divides them by the number of terms in the loss. Every worker then
//     applies the same update to its own copy of the parameters.
//  6. Follow predicts e for the next step from the maxima (see exponents.go).
//
// Steps 4 and 6 read results of individual lanes or of the whole batch, but never the partial sums of one worker. The
// exponents, and even the decision to repeat a step, are therefore independent of the number of workers too.
//
// # Cost and variants
//
// An int32 is as large as a float32, so the sums need no more memory or traffic. The price is that all elements of a
// tensor share one absolute precision: an element below 2^(e-Shift-1) is rounded to zero. nn.Trainer.Underflow detects
// gradients that lose too much in this way.
//
// To save traffic, a job can quantize each lane to about 16, 8 or 4 bits (see quantized.go). The random numbers for
// that rounding depend on the lane and not on the worker, so the argument above still holds. It also holds for large
// embedding tables, whose sums contain only the rows that the batch looks up (see sparse.go).
//
// All of this is called exact arithmetic. A job can choose fast arithmetic instead, which adds the gradients as
// float32. Its result does depend on the number of workers.

// Bucket is a contiguous part of the gradient that is passed to the all-reduce in one piece. Exactly one of Int and
// Float is set.
type Bucket struct {
	Int   []int32   // the sums, if the job adds gradients as integers (exact arithmetic)
	Float []float32 // the sums, if the job adds gradients as floats (fast arithmetic)
	// Sparse marks the bucket that holds the gradients of the embedding rows that the step looks up. The length of this
	// bucket changes from step to step, but it is always the same on all ranks.
	Sparse bool
	// Bits is nonzero if the integers are small or often zero, and so can be sent in packed form. Commit rounds their
	// sum to this number of bits. For such a bucket, allreduce.Ring.SumPacked sends fewer bytes than SumInt32, and
	// leads to the same update.
	Bits int
}

// Gradient accumulates the gradients of the trained parameters over the lanes, which are the fixed slices of a batch.
// In exact arithmetic the sums are integers, so they do not depend on the order of the additions. In fast arithmetic
// they are floats.
//
// The sums of all parameters lie in one flat array, called the dense sums. Large embedding tables are the exception:
// their gradients are sparse, and are stored separately.
type Gradient struct {
	Eng  *tensor.Engine
	Plan *graph.Plan
	// MaxLanes is the largest number of lanes that this rank computes in a step.
	MaxLanes int

	// Exponents holds the exponent e of each parameter. The gradient of a lane is expected to stay below 2^e in
	// magnitude. The exponents are identical on all ranks, and are saved in checkpoints.
	Exponents []int32

	// Ints and Floats hold the summed gradients of all parameters except sparse embedding tables. Ints is used if the
	// job adds gradients as integers (exact arithmetic), and Floats otherwise.
	Ints   []int32
	Floats []float32
	Zeroed bool        // Zeroed is true if the summed gradients in Ints or Floats are known to be all 0.
	Sparse *sparseSums // Sparse holds the gradients of large embedding tables. It is nil if no table has a sparse gradient.
	// Views holds, for each parameter, its part of the sums and its scale. Layers add their gradients through these
	// views. The views of frozen parameters are empty.
	Views []tensor.Grad
	// Maxima holds the largest absolute gradient, before scaling, of each parameter in each of this rank's lanes. It
	// has one row of MaxLanes entries for each parameter. The ranks exchange these maxima to detect overflow and to
	// choose the next exponents.
	Maxima []float32
	// meanFactor holds, for each network, the factor that turns its summed gradient into the mean gradient.
	meanFactor []float64
	Buckets    []Bucket
	// Ends holds the offset in the flat gradient array at which each all-reduce bucket ends. For the bucket of sparse
	// embedding gradients it holds Plan.Trained, so that this bucket is complete only after the whole backward pass.
	Ends []int
	// Quantizer reduces the gradient of every step to fewer than 32 bits. It is nil if the job does not quantize each
	// step.
	Quantizer *quantizer
	// Prefix holds the gradient of the keys and values of a shared prefix. It is nil if the plan has no prefix.
	Prefix *PrefixSums
}

// NewGradient allocates the gradient accumulators for a rank that computes at most maxLanes lanes (slices of the
// batch).
func NewGradient(eng *tensor.Engine, p *graph.Plan, mem *tensor.Arena, maxLanes int) *Gradient {
	g := &Gradient{Eng: eng, Plan: p, MaxLanes: maxLanes, Exponents: make([]int32, len(p.Params)), Zeroed: true, Sparse: newSparseSums(p),
		Views: make([]tensor.Grad, len(p.Params)), Maxima: mem.Float32(len(p.Params) * maxLanes), meanFactor: make([]float64, len(p.Nets))}
	g.Prefix = newPrefixSums(p, mem)
	g.Reset()
	dense := slices.DeleteFunc(slices.Clone(p.Order), func(j int) bool { return p.Params[j].Sparse() })
	if sums := p.AllocateFlat(mem, dense); p.Spec.Exact {
		g.Ints = as[int32](sums)
	} else {
		g.Floats = sums
	}
	for _, j := range dense {
		g.Views[j] = g.dense(j)
	}
	if p.QuantizedSteps() {
		g.Quantizer = newQuantizer(g)
	}
	// Divide the sums into buckets, so that the all-reduce of the first ones can begin while the backward pass is still
	// computing the others.
	for from, size := 0, bucketSize(p); from < p.Dense; from += size {
		to := min(from+size, p.Dense)
		g.Ends = append(g.Ends, to)
		if p.Spec.Exact {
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

// bucketSize returns the number of elements in a bucket. Small networks get smaller buckets, so that their all-reduce
// can overlap with the backward pass too.
//
// The size does not affect integer sums, which are rounded in blocks of 64 elements. Float sums do depend on where the
// buckets end, so fast arithmetic uses a fixed size.
func bucketSize(p *graph.Plan) int {
	if !p.Spec.Exact {
		return quant.BucketSize
	}
	return cost.BucketSize(p.Dense)
}

// bucketBits returns the value of Bucket.Bits for the gradient of a step: its width if it is quantized, and otherwise
// 0.
func bucketBits(p *graph.Plan) int {
	if p.QuantizedSteps() {
		return p.Spec.GradientBits
	}
	return 0
}

// dense returns the part of the flat gradient array that belongs to parameter j.
func (g *Gradient) dense(j int) tensor.Grad {
	prm := &g.Plan.Params[j]
	if g.Plan.Spec.Exact {
		return tensor.Grad{Int: g.Ints[prm.DenseAt:][:prm.Size()]}
	}
	return tensor.Grad{Float: g.Floats[prm.DenseAt:][:prm.Size()]}
}

// Begin prepares the gradient for the backward pass over batch b. It zeroes the accumulated gradients, and sets the
// scale by which the layers convert each parameter's gradient to integers.
//
// If some embedding tables have sparse gradients, the ranks must also agree on the rows that the batch looks up. For
// that, Begin calls the given function, which is an all-reduce. With a single rank, the function is nil.
func (g *Gradient) Begin(b *record.Batch, share func(words []int32) error) error {
	clear(g.Maxima)
	if err := g.Prefix.begin(g.Eng, b); err != nil {
		return err
	}
	// An update zeroes the sums as it reads them. They need clearing here only if the previous gradient was discarded,
	// as it is after a probe or an overflow.
	if !g.Zeroed {
		g.Eng.Fill(g.Floats, 0)
		g.Eng.ClearInt(g.Ints)
	}
	g.Zeroed = false
	if g.Sparse != nil {
		if g.Plan.Local.Steps > 0 { // With local steps each lane trains by itself, so the rows of other lanes do not matter.
			share = nil
		}
		if err := g.Sparse.gather(b, share); err != nil {
			return err
		}
		g.Sparse.layOut(g.Views)
		g.Buckets[len(g.Buckets)-1] = g.Sparse.bucket()
	}
	// The scale is 2^(Shift-e). It depends only on the job and on the replicated exponent, so every rank converts the
	// gradient of a given lane to the same integers.
	for _, j := range g.Plan.Order {
		g.Views[j].Scale = float32(math.Ldexp(1, g.Plan.FixedPoint().Shift(j)-int(g.Exponents[j])))
	}
	if g.Quantizer != nil {
		g.Quantizer.begin(b)
	}
	return nil
}

// Direct selects the local lanes [from, to) as those that the next backward pass computes. The layers then record their
// gradient maxima for these lanes, and use the random streams of these lanes for stochastic rounding.
func (g *Gradient) Direct(from, to int) {
	for _, j := range g.Plan.Order {
		g.Views[j].Max = g.Maxima[j*g.MaxLanes+from : j*g.MaxLanes+to]
	}
	if g.Quantizer != nil {
		g.Quantizer.direct(from, to)
	}
}

// net returns the index of the network that parameter j belongs to.
func (g *Gradient) net(j int) int { return g.Plan.Nodes[g.Plan.Params[j].Node].Net }

// Average sets the factor that turns the gradient sums of network n into means. The factor is usually 1 divided by the
// number of terms in the network's loss, counted over all lanes.
func (g *Gradient) Average(n int, s *Stats) {
	switch expected := g.Plan.ExpectedTerms(n, s.Total[0]); {
	// No division is needed. Either the backward pass has already divided each of several losses by its own count, or
	// the job minimizes a sum.
	case g.Plan.MultiOutput(), g.Plan.SumsLoss():
		g.meanFactor[n] = 1
	case expected > 0:
		g.meanFactor[n] = 1 / expected
	case s.Terms(n) > 0:
		g.meanFactor[n] = 1 / s.Terms(n)
	// A custom loss is normalized by a sum of divisors, which may be 0 even though the loss is not. Leave the gradient
	// unnormalized in that case.
	case g.Plan.HasRawLoss():
		g.meanFactor[n] = 1
	default:
		g.meanFactor[n] = 0
	}
}

// Mean converts the gradient sums of parameter j to the mean gradient in float32, and stores it in dst. The argument
// from is the index of the first element to convert.
func (g *Gradient) Mean(eng *tensor.Engine, dst []float32, j, from int) {
	if g.Plan.Spec.Exact {
		eng.Dequantise(dst, g.Views[j].Int[from:], g.unit(j))
		return
	}
	copy(dst, g.Views[j].Float[from:])
	eng.Scale(dst, float32(g.meanFactor[g.net(j)]))
}

// unit returns the value that the integer 1 in the sums of parameter j contributes to the mean gradient. It is the
// inverse of the scale, 2^(e-Shift), multiplied by the factor that Average has set.
func (g *Gradient) unit(j int) float32 {
	return float32(math.Ldexp(g.meanFactor[g.net(j)], int(g.Exponents[j])-g.Plan.FixedPoint().Shift(j)))
}

// take stores the mean gradient of parameter j in dst, like [Gradient.Mean]. It also multiplies the result by the given
// factor, and zeroes the gradient sums that it has read. Zeroing them while they are in the CPU cache saves a pass over
// the gradient in the next step.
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

// touched finds the rows of embedding table j that the step has looked up, considering only the table's elements in
// [from, to). It returns their range [first, end) in Views[j].Rows. Both ends of the element range must lie on row
// boundaries.
func (g *Gradient) touched(j, from, to int) (first, end int) {
	rows, columns := g.Views[j].Rows, g.Plan.Params[j].Columns()
	first, _ = slices.BinarySearch(rows, int32(from/columns))
	end, _ = slices.BinarySearch(rows, int32(to/columns))
	return first, end
}

// Expand is like Mean, but for an embedding table with a sparse gradient. It fills dst with whole rows of the mean
// gradient. The argument from is the index in the table of the first element to write. Rows that the step has not
// looked up are set to zero.
func (g *Gradient) Expand(eng *tensor.Engine, dst []float32, j, from int) {
	rows, columns := g.Views[j].Rows, g.Plan.Params[j].Columns()
	clear(dst)
	for i, end := g.touched(j, from, from+len(dst)); i < end; i++ {
		g.Mean(eng, dst[int(rows[i])*columns-from:][:columns], j, i*columns)
	}
}
