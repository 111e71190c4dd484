package tensor

import (
	"math"
	words "math/bits"
	"slices"
	"unsafe"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
)

// Int8Block is the block size of int8 quantization. The elements of a block are rotated together by a Hadamard
// transform, and share one scale.
const Int8Block = 64

// int8TileSize is the number of elements of a tile of an Int8Matrix.
const int8TileSize = Int8Block * Int8Block

// Int8Matrix is a matrix of frozen weights, quantized to about one byte per element. Fill it with QuantizeInt8. After
// that, any number of engines may read it concurrently. The package comment describes the format.
type Int8Matrix struct {
	rows, cols int
	// tiles holds the 64 x 64 tiles in row-major order. Element (i, j) of a tile is stored at byte 256*(j/4) + 4*i +
	// j%4, with int8Bias added to its value. This layout suits the dot product instructions, which read four adjacent
	// elements of a row as one word.
	tiles  []byte
	scales []float32 // scales has one quantization scale per tile.
	// rowFactors and colFactors undo the scaling and the sign flips that were applied to the rows and columns before
	// the Hadamard rotation. Both are padded to a multiple of Int8Block.
	rowFactors, colFactors []float32
}

// NewInt8Matrix returns a matrix of zeros. Both sizes must be at least 1. The matrix takes up physical memory only as
// it is filled.
func NewInt8Matrix(rows, cols int) *Int8Matrix {
	positive("NewInt8Matrix", rows, cols)
	down, across := int8Blocks(rows), int8Blocks(cols)
	size := volume("NewInt8Matrix", down, across, int8TileSize)
	w := &Int8Matrix{
		rows: rows, cols: cols, tiles: bytesOf(aligned(size, cacheLine)), scales: make([]float32, down*across),
		rowFactors: make([]float32, down*Int8Block), colFactors: make([]float32, across*Int8Block),
	}
	if size >= largePage {
		machine.PreferLargePages(w.tiles)
	}
	machine.Interleave(slices.Clip(w.tiles))

	for j := range w.colFactors {
		w.colFactors[j] = bentSign(j)
	}
	return w
}

// Int8Bytes returns the size in bytes of an Int8Matrix with the given shape. It includes the padding of both dimensions
// to multiples of Int8Block.
func Int8Bytes(rows, cols int) int64 {
	down, across := int64(int8Blocks(rows)), int64(int8Blocks(cols))
	return down*across*(int8TileSize+4) + 4*Int8Block*(down+across)
}

func int8Blocks(n int) int { return (n + Int8Block - 1) / Int8Block }

func bytesOf(f []float32) []byte { return unsafe.Slice((*byte)(start(f)), 4*len(f)) }

// bentSign returns the sign, +1 or -1, by which row or column i is multiplied before the Hadamard rotation. Without
// these signs, the rotation would concentrate the mean of a block, such as a block of ReLU outputs, in a single
// outlier. The signs form a bent function, whose Hadamard transform has the same magnitude everywhere.
func bentSign(i int) float32 { return float32(1 - 2*(words.OnesCount(uint(i&(i>>3)&7))&1)) }

// QuantizeInt8 quantizes some rows of a matrix and stores them in w. src holds these rows, and has as many columns as
// w. The last two arguments are the row of w at which the piece starts, and its number of rows.
//
// The starting row must be a multiple of Int8Block. So must the number of rows, unless the piece ends at the last row
// of w. The result does not depend on how w is split into pieces, and different engines may fill different pieces
// concurrently.
func (e *Engine) QuantizeInt8(w *Int8Matrix, src []float32, first, rows int) {
	const op = "QuantizeInt8"
	need(op, "src", len(src), volume(op, rows, w.cols))
	if end := volume(op, first) + rows; end > w.rows || first%Int8Block != 0 || end%Int8Block != 0 && end != w.rows {
		fail(op, "rows %d to %d are not whole blocks of %d in a matrix of %d rows", first, end, Int8Block, w.rows)
	}
	e.int8.fill = int8Fill{w, src, first, rows}
	e.pool.run(&e.int8.fill, int8Blocks(rows))
	e.int8.fill = int8Fill{}
}

// int8Fill is the parallel job behind QuantizeInt8. Each part quantizes one row of tiles.
type int8Fill struct {
	w           *Int8Matrix
	src         []float32
	first, rows int
}

func (f *int8Fill) part(w *worker, i int) {
	m, first := f.w, f.first+i*Int8Block
	src, rows := f.src[i*Int8Block*m.cols:], min(Int8Block, f.rows-i*Int8Block)
	var inverse [Int8Block]float32
	for r := range rows {
		m.rowFactors[first+r], inverse[r] = w.rowFactor(src[r*m.cols:][:m.cols], bentSign(r))
	}
	s := w.int8Scratch()
	for j := 0; j < m.cols; j += Int8Block {
		cols := min(Int8Block, m.cols-j)
		clear(s.block[:int8TileSize])
		for r, scale := range inverse[:rows] {
			if scale != 0 {
				row := s.block[r*Int8Block:][:cols]
				v := w.resetVec(cols)
				v.p, v.x, v.s0 = start(row), start(src[r*m.cols+j:]), bits(scale)
				w.k.opScale(v)
			}
		}
		at := first/Int8Block*int8Blocks(m.cols) + j/Int8Block
		m.scales[at] = w.quantizeTile(m.tiles[at*int8TileSize:][:int8TileSize], m.colFactors[j:])
	}
}

// rowFactor computes the factor by which a row of weights is divided before quantization: the row's root mean square
// times the given sign. It returns the factor and its inverse. For a row of zeros the factor is 0, and for a row that
// is not finite it is NaN. In both cases the inverse is 0, and the factor alone represents the row.
func (w *worker) rowFactor(row []float32, sign float32) (factor, inverse float32) {
	squares := w.sumSquares(row)
	switch {
	case squares == 0:
		return 0, 0
	case !(squares < math.Inf(1)):
		return float32(math.NaN()), 0
	}
	factor = sign * max(float32(math.Sqrt(squares/float64(len(row)))), int8Least)
	return factor, 1 / factor
}

// quantizeTile quantizes the 64 x 64 block of weights in w.int8.block to int8, after applying the Hadamard rotation to
// both of its axes. It stores the result in dst and returns the tile's scale.
//
// The returned scale includes two corrections. It cancels the gain of 64 that the rotations add along each axis, and
// the factor of 127 by which the quantized inputs are scaled.
func (w *worker) quantizeTile(dst []byte, colFactors []float32) float32 {
	const n = Int8Block
	s, k := &w.int8, w.k.int8
	w.turn(s.other, n, s.block, n, n, n)
	s.rows = int8Rows{dst: start(s.other), dstStep: 4 * n, src: start(s.other), srcStep: 4 * n, factors: start(s.ones[:]), n: n}
	k.rotate(&s.rows)
	w.turn(s.block, n, s.other, n, n, n)

	// The kernel gives each row its own scale, but a tile has only one. So quantize once to find the largest row scale,
	// and then again with that scale for all rows.
	records, size := bytesOf(s.other), k.plain.record()
	s.rows = int8Rows{dst: start(records), dstStep: uintptr(size), src: start(s.block), srcStep: 4 * n, factors: start(colFactors), n: n, least: bits(int8Least)}
	k.plain.quantize(&s.rows)
	for i := range n {
		s.rows.least = max(s.rows.least, uint64(wordsOf(records[i*size:][:size])[size/4-4]))
	}
	k.plain.quantize(&s.rows)

	// Rearrange the quantized rows into the layout of a tile, and add int8Bias.
	tile := (*[n / 4][n]uint32)(start(dst))
	for i := range n {
		record := wordsOf(records[i*size:][:size])
		for g, four := range record[:n/4] {
			if k.plain.wide {
				four = four&0x00ff00ff | record[n/4+g]&0x00ff00ff<<8
			}
			tile[g][i] = four ^ int8Bias*0x01010101
		}
	}
	return math.Float32frombits(uint32(s.rows.least)) / (127 * 127 * n * n)
}

func wordsOf(b []byte) []uint32 { return unsafe.Slice((*uint32)(start(b)), len(b)/4) }

// GatherInt8 sets row i of dst to the dequantized row ids[i] of table. Rows are stored rotated in blocks of 64, so
// looking up one row costs as much as multiplying a vector by its whole block. If any row of that block was not finite,
// the result is NaN.
func (e *Engine) GatherInt8(dst []float32, table *Int8Matrix, ids []int32) {
	const op = "GatherInt8"
	need(op, "dst", len(dst), volume(op, len(ids), table.cols))
	for _, id := range ids {
		if id < 0 || int(id) >= table.rows {
			fail(op, "the table has %d rows, so it lacks row %d", table.rows, id)
		}
	}
	e.int8.gather = int8Gather{dst, table, ids}
	e.Parallel(&e.int8.gather, len(ids), len(ids)*Int8Block*table.cols)
	e.int8.gather = int8Gather{}
}

// int8Gather holds the arguments of GatherInt8.
type int8Gather struct {
	dst   []float32
	table *Int8Matrix
	ids   []int32
}

// Run implements Tasks. It extracts row ids[i] by multiplying a one-hot vector by the row's block. After the rotation, all
// elements of that vector have the same magnitude, so it is quantized without error.
func (g *int8Gather) Run(e *Engine, i int) {
	table, oneHot := g.table, &e.int8.oneHot
	block, row, across := int(g.ids[i])/Int8Block, int(g.ids[i])%Int8Block, int8Blocks(table.cols)
	strip := Int8Matrix{
		rows: Int8Block, cols: table.cols, tiles: table.tiles[block*across*int8TileSize:], scales: table.scales[block*across:],
		rowFactors: table.rowFactors[block*Int8Block:], colFactors: table.colFactors,
	}
	clear(oneHot[:])
	oneHot[row] = 1
	e.multiplyInt8(g.dst[i*table.cols:], oneHot[:], &strip, &e.k.int8.plain, &Gemm{M: 1, N: table.cols, K: Int8Block})
}
