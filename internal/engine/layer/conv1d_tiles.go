package layer

import "github.com/lockstep-ml/lockstep/pkg/tensor"

// tileWidth is the number of output positions in each of the fixed-width tiles that sequences of variable length are
// cut into.
const tileWidth = 32

// tiles rearranges sequences of variable length for the convolution kernels, which require images of equal width. Each
// column of a tile holds the inputs that one output position reads (im2col). Inputs beyond the ends of a record are
// zeros.
//
//	x, dx  (positions, In)       tiles of x  (In, kernel, tileWidth)
//	y, dy  (positions', Out)     tiles of y  (Out, tileWidth)
//
// Within a lane (a fixed slice of the batch), the outputs of the records follow each other without gaps. Every lane
// starts a new tile. No element of y or dx depends on the column in which its record starts.
type tiles struct {
	window
	in, out int
}

// piece is a range of consecutive outputs of a 1-D convolution that belong to one record and lie in one tile. A tile is
// a block of tileWidth output positions.
type piece struct {
	start, n     int // start is the record's first position in the packed input, and n is the record's length.
	first, count int // first is the index of the piece's first output within the record, and count is its number of outputs.
	column       int // column is the tile column of the first output.
}

// fitTiles adapts the convolution c to sequences of variable length, by cutting them into tiles of fixed width. f
// describes the same layer as it was set up for sequences of fixed length.
func fitTiles(w window, c tensor.Conv, bias bool, f Fitted) Fitted {
	t, steps := tiles{w, c.InC, c.OutC}, f.Out[1]
	// The convolution kernels normally see a tile as an image of one row, with a separate channel for each filter
	// position. The depthwise kernels need a separate row for each filter position instead.
	rows := 1
	if c.Groups > 1 && c.Groups == c.InC {
		rows = w.kernel
	}
	f.Layer = Conv1d{c: tensor.Conv{InC: c.InC * w.kernel / rows, H: rows, W: tileWidth, OutC: c.OutC, KH: rows, KW: 1, Groups: c.Groups}, bias: bias}
	f.Out, f.Sequence, f.Work = []int{steps, c.OutC}, KeepsLength, tileWidth*max(c.InC*w.kernel, c.OutC)
	if w.stride > 1 || w.before+w.after != w.reach()-1 {
		f.resize = w.lengths
	}
	// Every lane starts a new tile, so reserve space for the worst case, in which each lane has a single record.
	columns := tileCount(steps) * tileWidth
	return adapter{x: staging{size: columns * c.InC * w.kernel, move: t.moveX}, y: staging{size: columns * c.OutC, move: t.moveY}, updatePass: t.updatePass}.wrap(f)
}

func tileCount(outputs int) int { return (outputs + tileWidth - 1) / tileWidth }

// outputs returns the total number of positions that the convolution outputs for the records in one lane (a slice of
// the batch).
func (t tiles) outputs(p *Pass, lane int) (sum int) {
	for r, end := p.Lane(lane); r < end; r++ {
		_, n := p.span(r)
		sum += t.length(n)
	}
	return sum
}

// updatePass sets the row count and the lane boundaries of the pass, so that the inner convolution sees each tile as
// one record.
func (t tiles) updatePass(p *Pass) {
	bounds := append(p.v.Room.LaneRows[:0], 0)
	for lane := range p.LaneCount() {
		bounds = append(bounds, bounds[lane]+tileCount(t.outputs(p, lane)))
	}
	p.v.Bounds, p.v.Rows = bounds, bounds[len(bounds)-1]
}

// moveX copies the layer's input x into fixed-width tiles (im2col), which it stores in the argument inner. If back is
// set, it does the reverse: x is then the input gradient, and moveX adds the gradients of the tiles to it, in the order
// of the outputs.
func (t tiles) moveX(p *Pass, inner, x []float32, back bool) {
	eng, size := p.Engine(), t.kernel*tileWidth*t.in
	taps := p.Work()[:size] // taps holds one tile in transposed form, (kernel, tileWidth, In).
	if back {
		clear(x)
	}
	for lane := range p.LaneCount() {
		r, end := p.Lane(lane)
		var at piece
		for range tileCount(t.outputs(p, lane)) {
			if back {
				eng.Transpose(taps, inner, t.in, t.kernel*tileWidth)
			} else {
				clear(taps)
			}
			for at.column = 0; at.column < tileWidth && r < end; at.column += at.count {
				at.start, at.n = p.span(r)
				at.count = min(t.length(at.n)-at.first, tileWidth-at.column)
				t.movePiece(eng, at, taps, x, back)
				at.first += at.count
				if at.first == t.length(at.n) {
					r, at.first = r+1, 0
				}
			}
			if !back {
				eng.Transpose(inner, taps, t.kernel*tileWidth, t.in)
			}
			inner = inner[size:]
		}
	}
}

// movePiece copies the inputs that one piece of a tile reads from x to taps, which has the shape (kernel, tileWidth,
// In). It skips inputs that lie outside the record. If back is set, it adds taps to x instead.
func (t tiles) movePiece(eng *tensor.Engine, at piece, taps, x []float32, back bool) {
	for k := t.kernel - 1; k >= 0; k-- {
		shift := k*t.dilation - t.before // With kernel tap k, output i reads the input position i*stride + shift.
		from := max(at.first, (t.stride-1-shift)/t.stride)
		to := min(at.first+at.count, (at.n-shift+t.stride-1)/t.stride)
		if from >= to {
			continue
		}
		columns := tensor.Strided{X: taps[(k*tileWidth+at.column+from-at.first)*t.in:], Step: t.in}
		positions := tensor.Strided{X: x[(at.start+from*t.stride+shift)*t.in:], Step: t.stride * t.in}
		if back {
			eng.AddStrided(positions, columns, to-from, t.in)
		} else {
			copyRows(columns, positions, to-from, t.in)
		}
	}
}

// moveY copies the convolution's output from the fixed-width tiles (the argument inner) to the layer's output y. If
// back is set, y is the output gradient, and moveY copies it to the tiles.
func (t tiles) moveY(p *Pass, inner, y []float32, back bool) {
	eng, size := p.Engine(), tileWidth*t.out
	for lane := range p.LaneCount() {
		for left := t.outputs(p, lane); left > 0; left -= tileWidth {
			n, rows := min(left, tileWidth)*t.out, y
			if n < size {
				rows = p.Work()[:size]
			}
			if back && n < size {
				clear(rows[copy(rows, y[:n]):])
			}
			if back {
				eng.Transpose(inner, rows, tileWidth, t.out)
			} else {
				eng.Transpose(rows, inner, t.out, tileWidth)
				if n < size {
					copy(y[:n], rows)
				}
			}
			inner, y = inner[size:], y[n:]
		}
	}
}
