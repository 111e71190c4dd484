package quant

import (
	"math"

	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// minBlock is the smallest number of elements that share a unit. The unit costs 4 bytes.
const minBlock = 32

// Rows quantizes a matrix to 8 bits with a unit for each block: a row, or several if they are short.
//
// The gradient of a row may grow a thousandfold when its token occurs, so earlier steps cannot
// predict its unit. Instead the lanes keep their terms in 32 bits, and the ranks first all-reduce
// a bound for every block:
//
//	bound = sum over the lanes of max|term|
//	unit  = bound / (126 - lanes)
//
// Rounding adds less than 1 per lane, so the sum always fits and nothing is clipped. A lane that
// dominates a block gets nearly all levels, instead of 127/lanes.
//
// The matrix may be sparse, as in tensor.Grad. Its rows then get the values that they have in a dense one.
type Rows struct {
	Lanes  [][]int32 // per local lane, its term; the sum of the magnitudes over all lanes is at most 2^30
	bounds []int32   // per block
	maxima [][]int32 // per local lane and block
	starts []int     // the first element of every block, and the end of the last
	ids    []int32   // the rows of a sparse matrix; nil if it is dense

	columns int
	levels  int32
	eng     *tensor.Engine
	// Arguments of the engine, kept here so that they are not allocated.
	sum      tensor.Grad
	rounding tensor.Rounding
	max      [1]float32 // for sum; not read
}

// Blocks returns the number of blocks of a matrix with the given number of rows and elements.
func Blocks(rows, size int) int {
	each := blockRows(size / rows)
	return (rows + each - 1) / each
}

// blockRows returns the number of rows in a block.
func blockRows(columns int) int { return (minBlock + columns - 1) / columns }

// NewRows allocates the terms of localLanes of a job's lanes, each with room for size elements. bounds
// has an element for each block that these can belong to.
func NewRows(eng *tensor.Engine, mem *tensor.Arena, columns, size, localLanes, lanes int, bounds []int32) *Rows {
	r := &Rows{bounds: bounds, starts: make([]int, 0, len(bounds)+1), columns: columns, levels: int32(math.MaxInt8 - 1 - lanes), eng: eng}
	for range localLanes {
		r.Lanes = append(r.Lanes, mem.Int32(size))
		r.maxima = append(r.maxima, make([]int32, len(bounds)))
	}
	return r
}

// Begin zeroes the terms of the first n local lanes. They hold the rows ids, or all rows if that is nil.
func (r *Rows) Begin(n int, ids []int32) {
	each, size := blockRows(r.columns), len(ids)*r.columns
	r.ids, r.starts = ids, r.starts[:0]
	if ids == nil {
		size = len(r.Lanes[0])
		for at := 0; at < size; at += each * r.columns {
			r.starts = append(r.starts, at)
		}
	}
	for i, id := range ids {
		if i == 0 || int(id)/each != int(ids[i-1])/each {
			r.starts = append(r.starts, i*r.columns)
		}
	}
	r.starts = append(r.starts, size)
	for _, term := range r.Lanes[:n] {
		r.eng.ClearInt(term[:size])
	}
}

// used returns the bounds of the blocks that the terms have.
func (r *Rows) used() []int32 { return r.bounds[:len(r.starts)-1] }

func (r *Rows) block(x []int32, i int) []int32 { return x[r.starts[i]:r.starts[i+1]] }

// Measure sets the bounds to those of the first n local lanes.
func (r *Rows) Measure(n int) {
	clear(r.bounds)
	for lane, term := range r.Lanes[:n] {
		for i := range r.used() {
			var low, high int32
			for _, v := range r.block(term, i) {
				low, high = min(low, v), max(high, v)
			}
			r.maxima[lane][i] = max(high, -low)
			r.bounds[i] += r.maxima[lane][i]
		}
	}
}

// Quantize adds the lanes that have a stream in rounding to sums. The bounds must by now cover all
// ranks. scratch is as long as sums.
func (r *Rows) Quantize(sums []int32, scratch []float32, rounding *tensor.Rounding) {
	r.sum, r.rounding = tensor.Grad{Int: sums, Scale: 1 << tensor.RoundingBits, Max: r.max[:], Round: &r.rounding, Rows: r.ids}, *rounding
	for lane, term := range r.Lanes[:len(rounding.Streams)] {
		clear(scratch)
		for i, bound := range r.used() {
			if r.maxima[lane][i] == 0 { // as most rows of an embedding are
				continue
			}
			block, scale := r.block(term, i), float32(r.levels)/float32(max(bound, 1))
			scaled := scratch[r.starts[i]:][:len(block)]
			for k, v := range block {
				scaled[k] = float32(v) * scale
			}
		}
		if r.rounding.Streams = rounding.Streams[lane : lane+1]; r.ids == nil {
			r.eng.AddLane(&r.sum, 0, scratch)
		} else if n := len(r.ids); n > 0 {
			r.eng.ScatterAddLanes(&r.sum, scratch, r.ids, r.columns, (int(r.ids[n-1])+1)*r.columns, []int{0, n})
		}
	}
}

// Dequantize converts the sums over all ranks back to the unit of the terms.
func (r *Rows) Dequantize(sums []int32) {
	for i, bound := range r.used() {
		unit, block := float64(bound)/float64(r.levels), r.block(sums, i)
		for k, q := range block {
			block[k] = int32(math.RoundToEven(float64(q) * unit))
		}
	}
}
