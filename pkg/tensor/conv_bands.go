package tensor

// Taps in the padding multiply +0. That changes nothing unless a weight is not finite, or a
// sum is -0, which becomes +0. So kernels across channels leave out some of these taps: the
// rows that lie in the padding for a whole line and, in filters three wide, the taps that
// lie there for the first or the last place of a line. The image then needs no border and
// is read where it is. Without those taps a sum is the same, or -0 instead of +0 until
// something else is added. So only a sum that ends as -0 can be wrong, which is very rare.
// Kernels report it, and the image is then computed with all taps.

// band is a run of output lines that have the same taps outside the padding: in each
// channel, some that follow each other.
type band struct {
	line, lines int
	from, taps  int
	offsets     []int32 // in bytes
	rowStep     int     // elements of the image from output row to output row
	filters     int     // where its filters begin, behind those of the grid, in steps of k
	bare        bool    // it reads no border at all, so the image needs none
}

// next returns the distance of channels in bytes, 0 if there is only one.
func (b *band) next() uintptr {
	if len(b.offsets) == b.taps {
		return 0
	}
	return uintptr(b.offsets[b.taps] - b.offsets[0])
}

// cut finds the bands of an image. bare allows images without a border. It returns the
// steps of k in the filters of all bands together.
func (g *grid) cut(channels int, bare bool) int {
	all := len(g.offsets) / channels
	whole := band{lines: g.outH, taps: all, offsets: g.offsetsBytes, rowStep: g.outRowStep}
	g.whole = []band{whole}
	bare = bare && g.threes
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

// inside returns which taps of a channel do not lie in the padding above or below an output
// line.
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

// bareOffsets returns the offsets of taps, in bytes, for an image without a border.
func (g *grid) bareOffsets() []int32 {
	bare := *g
	bare.planeStep = g.height * g.width
	bare.place(g, func(row, col int) int { return (row-g.top)*g.width + col - g.left })
	return bare.offsetsBytes
}
