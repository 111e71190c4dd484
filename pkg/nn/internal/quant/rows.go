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
type Rows struct {
	Lanes  [][]int32 // per local lane, its term; the sum of the magnitudes over all lanes is at most 2^30
	bounds []int32   // per block
	maxima [][]int32 // per local lane and block
	block  int
	levels int32
	eng    *tensor.Engine
	sum    tensor.Grad
	max    []float32 // for sum; not read
}

// Blocks returns the number of blocks of a matrix with the given number of rows and elements.
func Blocks(rows, size int) int {
	block := blockSize(rows, size)
	return (size + block - 1) / block
}

func blockSize(rows, size int) int {
	columns := size / rows
	return (minBlock + columns - 1) / columns * columns
}

// NewRows allocates the terms of localLanes of a job's lanes. bounds has an element per block.
func NewRows(eng *tensor.Engine, mem *tensor.Arena, rows, size, localLanes, lanes int, bounds []int32) *Rows {
	r := &Rows{bounds: bounds, block: blockSize(rows, size), levels: int32(math.MaxInt8 - 1 - lanes), eng: eng, max: make([]float32, localLanes)}
	for range localLanes {
		r.Lanes = append(r.Lanes, mem.Int32(size))
		r.maxima = append(r.maxima, make([]int32, len(bounds)))
	}
	return r
}

func blockOf[T any](x []T, i, size int) []T { return x[i*size : min((i+1)*size, len(x))] }

// Measure sets the bounds to those of the first n local lanes.
func (r *Rows) Measure(n int) {
	clear(r.bounds)
	for lane, term := range r.Lanes[:n] {
		for i := range r.bounds {
			var low, high int32
			for _, v := range blockOf(term, i, r.block) {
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
	r.sum = tensor.Grad{Int: sums, Scale: 1 << tensor.RoundingBits, Max: r.max, Round: rounding}
	for lane, term := range r.Lanes[:len(rounding.Streams)] {
		clear(scratch)
		for i, bound := range r.bounds {
			if r.maxima[lane][i] == 0 { // as most rows of an embedding are
				continue
			}
			block, scale := blockOf(term, i, r.block), float32(r.levels)/float32(max(bound, 1))
			scaled := scratch[i*r.block:][:len(block)]
			for k, v := range block {
				scaled[k] = float32(v) * scale
			}
		}
		r.eng.AddLane(&r.sum, lane, scratch)
	}
}

// Dequantize converts the sums over all ranks back to the unit of the terms.
func (r *Rows) Dequantize(sums []int32) {
	for i, bound := range r.bounds {
		unit, block := float64(bound)/float64(r.levels), blockOf(sums, i, r.block)
		for k, q := range block {
			block[k] = int32(math.RoundToEven(float64(q) * unit))
		}
	}
}
