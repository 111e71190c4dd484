package tensor

import "slices"

// This file implements the flat layout of a convolution's input.
//
// If the image width is not a multiple of the SIMD width, part of the last vector of every row is wasted. That can be
// avoided if the output is as wide as the input. Each channel is stored once for every filter column, shifted by that
// column, with zeros in place of the values that would wrap around from a neighboring row. For any filter tap, the
// inputs of all output pixels are then contiguous. Vectors can run across row boundaries, and only the last vector of a
// channel is partly filled.

// flatPlane describes a copy of a convolution's input channel that is shifted for one filter column. Element i of the
// copy is element i+move of the channel if keep[i] is 1, and +0 otherwise.
type flatPlane struct {
	move int
	keep []float32
}

// flatten switches g to the flat layout, in which vectors run across row boundaries, if that is estimated to be faster.
// m is the number of output channels, and channels the number of input channels.
func (k *kernels) flatten(g *grid, m, channels int) {
	f := g.flattened(k, channels)
	if f == nil {
		return
	}
	// Include the cost of the extra copies. Storing one element takes about a third of a cycle.
	depth, columns := len(g.offsets), len(f.flat)
	store := k.width * 3 / 4 * channels * (columns - 1) * f.planeStep / columns
	_, lined := k.tapCost(g, m, depth)
	if _, flat := k.tapCost(f, m, depth); flat+store < lined {
		*g = *f
	}
}

// flattened returns a copy of g in the flat layout, which stores each channel once per filter column. It returns nil if
// the shape does not allow that layout or the copies would be too large.
func (g *grid) flattened(k *kernels, channels int) *grid {
	if g.borderless || len(g.offsets) == 0 || g.split > 1 || g.outRowStep != g.rowStep || g.outW != g.width {
		return nil
	}
	// Offset the copies so that the first image row starts on a cache line. Most stores then do not straddle two cache
	// lines.
	lead := -g.top * g.width & 15
	size := (lead + g.planeStep/g.rowStep*g.width + 15) &^ 15
	var moves []int
	for _, at := range g.offsets {
		if move := int(at)%g.rowStep - g.left; !slices.Contains(moves, move) {
			moves = append(moves, move)
		}
	}
	f := *g
	f.rowStep, f.outRowStep, f.planeStep, f.lead = g.width, g.width, len(moves)*size, lead
	if channels*f.planeStep > k.directImage {
		return nil
	}
	for _, move := range moves {
		f.flat = append(f.flat, flatPlane{move, g.keep(move)})
	}
	f.place(g, func(row, col int) int { return slices.Index(moves, col-g.left)*size + lead + row*g.width })
	return &f
}

// place recomputes the offsets of the filter taps (filter positions) after the image layout has changed. The first
// argument is the old layout, and the receiver is the new one. The function f maps a row and a column of the old layout
// to an index within a channel of the new layout.
func (g *grid) place(was *grid, f func(row, col int) int) {
	g.offsets, g.offsetsBytes = nil, nil
	for _, at := range was.offsets {
		plane, in := int(at)/was.planeStep, int(at)%was.planeStep
		to := plane*g.planeStep + f(in/was.rowStep, in%was.rowStep)
		g.offsets, g.offsetsBytes = append(g.offsets, int32(to)), append(g.offsetsBytes, int32(4*to))
	}
}

// align changes the padding of g so that each image row starts at a multiple of the vector width. It applies only if
// rows consist of whole vectors and the kernels read the image in place.
//
// With aligned rows, no store of the copy straddles two cache lines, and for a filter of width 3 at most two of three
// loads do. The zeros to the right of one row also serve as the left padding of the next.
func (k *kernels) align(g *grid, m, channels int) {
	if g.flat != nil || g.split > 1 || g.width%k.width != 0 || g.rowStep-g.width > k.width {
		return
	}
	f := *g
	f.left, f.rowStep = k.width, g.width+k.width
	f.outRowStep, f.planeStep = g.outRowStep/g.rowStep*f.rowStep, g.planeStep/g.rowStep*f.rowStep
	if channels*f.planeStep > maxImage {
		return
	}
	f.place(g, func(row, col int) int { return row*f.rowStep + col + f.left - g.left })
	if k.tapForm(&f, m, len(f.offsets)) == tapDirect {
		*g = f
	}
}

// keep returns a mask for shifting a channel horizontally by the given number of pixels. The mask is 1 where the
// shifted value comes from the same row, and 0 where it would wrap around.
func (g *grid) keep(move int) []float32 {
	keep := make([]float32, g.height*g.width)
	for i := range keep {
		if col := i%g.width + move; col >= 0 && col < g.width {
			keep[i] = 1
		}
	}
	return keep
}

// copyFlat copies the image x to w.img in the flat layout, which has one shifted copy of each channel per filter
// column.
func (w *worker) copyFlat(g *grid, x []float32, channels int) {
	plane, size := g.height*g.width, g.planeStep/len(g.flat)
	for ch := range channels {
		src := x[ch*plane:][:plane]
		for i, f := range g.flat {
			dst := w.img[ch*g.planeStep+i*size+g.lead+g.top*g.width:]
			from, to := max(0, -f.move), plane-max(0, f.move)
			if from < to {
				v := w.resetVec(to - from)
				v.p, v.x, v.y = start(dst[from:]), start(src[from+f.move:]), start(f.keep[from:])
				w.k.opReLUBack(v)
			}
		}
	}
}
