package tensor

import "slices"

// Lines that do not fill vectors waste part of each. If the output is as wide as the image,
// planes can be stored so that each tap of all elements of an output plane lies side by
// side. A plane is then stored once per column of a filter, shifted by it, with zeros in
// place of numbers from the next line. Vectors run across the ends of lines, and only the
// last one of a plane has missing elements.

// flatPlane describes how a plane is stored for one column of a filter: element i is
// element i+move of the image where keep[i] is 1, otherwise +0.
type flatPlane struct {
	move int
	keep []float32
}

// flatten makes the planes of an image flat if that is faster for m channels.
func (k *kernels) flatten(g *grid, m, channels int) {
	f := g.flattened(k, channels)
	if f == nil {
		return
	}
	// Storing a number takes about a third of a cycle.
	depth, columns := len(g.offsets), len(f.flat)
	store := k.width * 3 / 4 * channels * (columns - 1) * f.planeStep / columns
	_, lined := k.tapCost(g, m, depth)
	if _, flat := k.tapCost(f, m, depth); flat+store < lined {
		*g = *f
	}
}

// flattened returns the grid with flat planes, or nil if planes cannot be flat or would be
// too large.
func (g *grid) flattened(k *kernels, channels int) *grid {
	if g.borderless || len(g.offsets) == 0 || g.split > 1 || g.outRowStep != g.rowStep || g.outW != g.width {
		return nil
	}
	// The image begins with a cache line, so most copies do not cross one.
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

// place sets the offsets of the taps of was. f returns the place of a row and column in a
// plane.
func (g *grid) place(was *grid, f func(row, col int) int) {
	g.offsets, g.offsetsBytes = nil, nil
	for _, at := range was.offsets {
		plane, in := int(at)/was.planeStep, int(at)%was.planeStep
		to := plane*g.planeStep + f(in/was.rowStep, in%was.rowStep)
		g.offsets, g.offsetsBytes = append(g.offsets, int32(to)), append(g.offsetsBytes, int32(4*to))
	}
}

// align makes lines that fill vectors begin at multiples of a vector, if they are read
// directly. Then no copy of a line crosses cache lines, and at most two in three loads for
// a filter three wide do. The zeros right of a line are those left of the next.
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

// keep returns 1 for elements that come from their own line after a shift by move, and 0
// for the others.
func (g *grid) keep(move int) []float32 {
	keep := make([]float32, g.height*g.width)
	for i := range keep {
		if col := i%g.width + move; col >= 0 && col < g.width {
			keep[i] = 1
		}
	}
	return keep
}

// copyFlat stores the channels of an image as flat planes.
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
