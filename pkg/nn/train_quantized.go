package nn

import (
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/philox"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/quant"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// quantizer reduces the gradient of every step to 8 or 16 bits, with stochastic rounding.
//
// Most parameters have one unit, which follows the largest gradients of the last steps through the
// exponent. Their lanes are rounded as soon as they are computed, and larger values are clipped.
// The lanes of the others (Plan.rowScaled) are kept in 32 bits until their bucket is complete:
// see quant.Rows.
type quantizer struct {
	g        *gradient
	rounding []tensor.Rounding // per parameter
	streams  []philox.Stream   // per lane of the batch
	rows     []rowScales       // in the order of the buckets
	bounds   []int32           // of all rows
	scratch  []float32         // as long as the largest of rows
	done     int               // rows that are quantized in this step
}

// rowScales is a parameter that has a unit per row.
type rowScales struct {
	*quant.Rows
	param    int
	from, to int // in quantizer.bounds
	bucket   int // the first that it is in
	rounding tensor.Rounding
}

func newQuantizer(g *gradient, mem *tensor.Arena) *quantizer {
	p := g.plan
	q := &quantizer{g: g, rounding: make([]tensor.Rounding, len(p.params)), streams: make([]philox.Stream, g.maxLanes)}
	blocks, longest := 0, 0
	for _, j := range p.order {
		q.rounding[j] = tensor.Rounding{Limit: p.limit(j), Base: uint64(j) << 32}
		if g.views[j].Round = &q.rounding[j]; !p.rowScaled(j) {
			continue
		}
		r := rowScales{param: j, bucket: p.params[j].denseAt / quant.BucketSize, rounding: tensor.Rounding{Limit: math.MaxInt8, Base: uint64(j) << 32}}
		if p.params[j].sparse() {
			r.bucket = len(g.sum.Buckets)
		}
		q.rows, longest = append(q.rows, r), max(longest, p.summed(j))
	}
	slices.SortStableFunc(q.rows, func(a, b rowScales) int { return a.bucket - b.bucket })
	for i := range q.rows {
		r := &q.rows[i]
		prm := &p.params[r.param]
		r.from, r.to = blocks, blocks+min(quant.Blocks(prm.Shape[0], prm.Size()), p.summed(r.param)/prm.columns())
		blocks = r.to
	}
	q.bounds, q.scratch = make([]int32, blocks), mem.Float32(longest)
	for i, r := range q.rows {
		q.rows[i].Rows = quant.NewRows(g.eng, mem, p.params[r.param].columns(), p.summed(r.param), g.maxLanes, p.spec.Lanes, q.bounds[r.from:r.to])
	}
	return q
}

// begin starts the step of a batch, after the gradient has set its scales.
func (q *quantizer) begin(b *Batch) {
	g := q.g
	q.streams, q.done = q.streams[:len(b.Lanes)], 0
	for i, lane := range b.Lanes {
		q.streams[i] = philox.New(g.plan.spec.Seed, philox.Round, b.Epoch, b.Step, lane)
	}
	for _, j := range g.plan.order {
		if g.plan.tensorScaled(j) {
			g.views[j].Scale *= 1 << tensor.RoundingBits
		}
	}
	for i, r := range q.rows {
		q.rows[i].rounding.Streams = q.streams
		r.Begin(len(b.Lanes), g.views[r.param].Rows)
	}
}

// direct makes layers add to local lanes from to to, exclusive.
func (q *quantizer) direct(from, to int) {
	for j := range q.rounding {
		q.rounding[j].Streams = q.streams[from:to]
	}
	for _, r := range q.rows {
		q.rounding[r.param].Deferred = r.Lanes[from:to]
	}
}

// pack fills the next bucket. If parameters with a unit per row begin in it, the ranks first sum
// their bounds with share, which is nil if there is one rank.
func (q *quantizer) pack(bucket int, share func(words []int32) error) error {
	g, first := q.g, q.done
	for ; q.done < len(q.rows) && q.rows[q.done].bucket <= bucket; q.done++ {
		q.rows[q.done].Measure(len(q.streams))
	}
	if first < q.done && share != nil {
		if err := share(q.bounds[q.rows[first].from:q.rows[q.done-1].to]); err != nil {
			return err
		}
	}
	for i := first; i < q.done; i++ {
		r := &q.rows[i]
		sums := g.views[r.param].Int
		r.Quantize(sums, q.scratch[:len(sums)], &r.rounding)
	}
	if g.buckets[bucket].Sparse {
		g.eng.PackInts(g.sparse.packed, g.sparse.ints, g.plan.spec.GradientBits)
	} else {
		g.sum.Pack(bucket)
	}
	return nil
}

// unpack sets the gradient to the sums in the buckets.
func (q *quantizer) unpack() {
	q.g.sum.Unpack()
	if s := q.g.sparse; s != nil {
		q.g.eng.UnpackInts(s.ints, s.packed, s.plan.spec.GradientBits)
	}
	for _, r := range q.rows {
		r.Dequantize(q.g.views[r.param].Int)
	}
}
