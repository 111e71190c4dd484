package tensor

// This file lets the convolution kernels that vectorize across channels skip multiplications with the zero padding.
//
// Multiplying a weight by the padding adds a zero to the sum. That changes nothing, unless the weight is not finite, or
// the sum is -0 and becomes +0. The kernels therefore skip the filter rows that lie in the padding for a whole output
// row. For filters of width 3, they also skip the taps (filter positions) that lie in the padding at the first and last
// pixel of a row. The image then needs no padded copy and can be read in place.
//
// Skipping these taps leaves a sum unchanged, or leaves it at -0 instead of +0 until something else is added. So only a
// sum that ends as -0 can be wrong, which is very rare. The kernels report such a sum, and the image is then recomputed
// with all taps.

// band is a range of output rows of a convolution that can all skip the same filter taps (filter positions), because
// those taps read only the top or bottom padding. The taps that remain are [from, from+taps) in each input channel.
type band struct {
	line, lines int
	from, taps  int
	offsets     []int32 // offsets holds the byte offset of each tap in the input image.
	rowStep     int     // rowStep is the distance in the input, in elements, between consecutive output rows.
	// filters locates the packed weights for this band of rows. It is an offset from the start of the packed weights of
	// all bands, counted in weights per output channel.
	filters int
	bare    bool // bare means that the band never reads the padding, so the image needs no padded copy.
}

// next returns the distance in bytes between consecutive input channels, or 0 if there is only one channel.
func (b *band) next() uintptr {
	if len(b.offsets) == b.taps {
		return 0
	}
	return uintptr(b.offsets[b.taps] - b.offsets[0])
}

// cut divides the output rows of a convolution into bands. All rows of a band can skip the same filter taps (filter
// positions), which read only the top or bottom padding. If the boolean argument is true, the bands may read the
// unpadded image.
//
// Each band that skips taps needs its own shortened copy of the filters. cut returns the total number of weights per
// output channel in the full filter and in these copies.
func (g *grid) cut(channels int, bare bool) int {
	all := len(g.offsets) / channels
	whole := band{lines: g.outH, taps: all, offsets: g.offsetsBytes, rowStep: g.outRowStep}
	g.whole = []band{whole}
	bare = bare && g.threes
	// Group consecutive output rows that use the same taps. A row that sees only padding keeps all its taps, so it
	// needs the padded image.
	for line := range g.outH {
		from, taps := g.inside(line, all)
		if taps == 0 {
			from, taps, bare = 0, all, false
		}
		if last := len(g.bands) - 1; last >= 0 && g.bands[last].from == from && g.bands[last].taps == taps {
			g.bands[last].lines++
			continue
		}
		g.bands = append(g.bands, band{line: line, lines: 1, from: from, taps: taps})
	}
	if bare {
		whole.offsets, whole.rowStep = g.bareOffsets(), g.outRowStep/g.rowStep*g.width
	}
	// A band that skips filter taps needs its own offsets and its own shortened copy of the weights. These copies are
	// stored after the full filter.
	depth := len(g.offsets)
	for i := range g.bands {
		b := &g.bands[i]
		b.offsets, b.rowStep, b.bare = whole.offsets, whole.rowStep, bare
		if b.taps == all {
			continue
		}
		b.filters, b.offsets = depth, nil
		for ch := range channels {
			b.offsets = append(b.offsets, whole.offsets[ch*all+b.from:][:b.taps]...)
		}
		depth += len(b.offsets)
	}
	return depth
}

// inside returns the range of filter taps (filter positions) that read real image rows, and not the top or bottom
// padding, for the given output row. The second argument is the number of taps per channel.
func (g *grid) inside(line, all int) (from, taps int) {
	for i, at := range g.offsets[:all] {
		if row := (int(at)+line*g.outRowStep)/g.rowStep - g.top; row >= 0 && row < g.height {
			if taps == 0 {
				from = i
			}
			taps++
		}
	}
	return from, taps
}

// bareOffsets returns the byte offsets that the filter taps have in the unpadded image.
func (g *grid) bareOffsets() []int32 {
	bare := *g
	bare.planeStep = g.height * g.width
	bare.place(g, func(row, col int) int { return (row-g.top)*g.width + col - g.left })
	return bare.offsetsBytes
}
