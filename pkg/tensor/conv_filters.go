package tensor

// transposeJob reorders convolution weights for computing the input gradient. That gradient is computed as one matrix
// product for each group and each position modulo the stride (see phase). The weights of each product get the layout
// (input channel, output channel, filter taps in descending order).
//
// Threads divide the input channels, and also the output channels if there are too few input channels.
type transposeJob struct {
	plan            *convPlan
	dst, src        []float32
	inCuts, outCuts int
}

// transposeFilters returns the weights w in the layout that the input gradient needs. The result is scratch memory that
// the engine reuses.
func (e *Engine) transposeFilters(p *convPlan, w []float32) []float32 {
	size, j := p.c.OutC*p.c.depth(), &e.transposeJob
	e.transposed = grow(e.transposed, size)
	*j = transposeJob{plan: p, dst: e.transposed, src: w}
	threads := threadsFor(size, e.k.eachPart, e.threads)
	j.inCuts = min(threads, pieceCount(p.c.InC/p.c.Groups, blockWidth))
	j.outCuts = min(threads/j.inCuts, pieceCount(p.c.OutC/p.c.Groups, blockWidth))
	e.pool.run(j, j.inCuts*j.outCuts)
	*j = transposeJob{}
	return e.transposed
}

func (j *transposeJob) part(w *worker, i int) {
	c := &j.plan.c
	ic, oc, taps := c.InC/c.Groups, c.OutC/c.Groups, c.KH*c.KW
	all, outs := interval{0, ic}.alignedPiece(i/j.outCuts, j.inCuts, blockWidth), interval{0, oc}.alignedPiece(i%j.outCuts, j.outCuts, blockWidth)
	for at := 0; at < c.OutC*c.depth(); at += oc * c.depth() {
		rest := all
		if taps == 1 && oc%8 == 0 && all.len() >= 8 {
			rest.from += all.len() / 8 * 8
			w.turn(j.dst[at+all.from*oc+outs.from:], oc, j.src[at+outs.from*ic+all.from:], ic, outs.len(), rest.from-all.from)
		}
		for ch := rest.from; ch < rest.to; ch += blockWidth {
			j.move(j.dst[at:], j.src[at:], interval{ch, min(ch+blockWidth, rest.to)}, outs)
		}
	}
}

// move reorders the weights of the given input and output channels of one group. It copies element by element, without
// SIMD.
func (j *transposeJob) move(dst, src []float32, channels, outs interval) {
	c := &j.plan.c
	taps, depth := c.KH*c.KW, c.depth()
	for o := outs.from; o < outs.to; o++ {
		for i := range j.plan.phases {
			ph := &j.plan.phases[i]
			for t, tap := range ph.kernel {
				to, from := dst[ph.at+o*len(ph.kernel)+t:], src[o*depth+tap:]
				for ch := channels.from; ch < channels.to; ch++ {
					to[ch*ph.k] = from[ch*taps]
				}
			}
		}
	}
}

// packJob packs convolution weights for the kernels whose SIMD vectors run across output channels. The output channels
// are grouped into panels that are two vectors wide, and each panel stores one weight of all its filters after another.
// The full filters come first. They are followed by shortened filters for the output rows that can skip the zero
// padding. Threads divide the panels of all groups.
type packJob struct {
	*convJob
	parts int
}

// packFilters copies the convolution's weights into the engine's scratch memory, in the layout of the kernels that
// vectorize across output channels. A copy of the bias follows the weights.
func (e *Engine) packFilters(j *convJob) {
	c, depth := &j.plan.c, j.plan.packedY
	if j.kind == convInput {
		depth = j.plan.packedX
	}
	j.packed = e.k.whole(j.channels()) * depth
	size := c.Groups * j.packed
	e.filters = grow(e.filters, size+len(j.bias))
	j.filters = e.filters
	if j.bias != nil {
		j.bias = j.filters[size:][:copy(j.filters[size:], j.bias)]
	}
	if size == 0 {
		return
	}
	// Skipping the padding is correct only if all weights are finite. If their sum is finite, so are they.
	if j.n >= e.k.bandImages {
		sum := e.pool.workers[0].sum32(e.sumPlanes(j.w, Channels{Rows: 1, Count: c.OutC, Plane: c.depth()})[:c.OutC])
		j.banded = sum-sum == 0
	}
	e.packJob = packJob{j, threadsFor(size, e.k.eachPart, min(e.threads, c.Groups*pieceCount(j.channels(), e.k.panel())))}
	e.pool.run(&e.packJob, e.packJob.parts)
}

func (j *packJob) part(w *worker, i int) {
	c, panels := &j.plan.c, pieceCount(j.channels(), w.k.panel())
	all := interval{0, c.Groups * panels}.piece(i, j.parts)
	for at := all.from; at < all.to; at++ {
		group, first := at/panels, at%panels*w.k.panel()
		weights := j.w[group*c.OutC/c.Groups*c.depth():]
		if j.kind == convForward {
			j.packPanel(w, &j.plan.y, weights, group, first)
			continue
		}
		for k := range j.plan.phases {
			ph := &j.plan.phases[k]
			j.packPanel(w, &ph.grid, weights[ph.at:], group, first)
		}
	}
}

// groupFilters returns the packed weights of one group of a convolution, for the input layout g. m is the number of
// result channels in the group.
func (j *convJob) groupFilters(k *kernels, g *grid, m, group int) []float32 {
	return j.filters[group*j.packed+k.whole(m)*g.filters:]
}

// packPanel packs the weights of one panel (up to two SIMD vectors) of result channels, for the input layout g. first
// is the index of the panel's first channel within its group. The weights go through a temporary buffer, because the
// transpose kernel writes past the end of the panel.
func (j *packJob) packPanel(w *worker, g *grid, weights []float32, group, first int) {
	if g.bands == nil {
		return
	}
	m, depth, taps := j.channels(), len(g.offsets), g.whole[0].taps
	dst, n := j.groupFilters(w.k, g, m, group), min(w.k.panel(), m-first)
	wide := w.k.whole(n)
	w.b = grow(w.b, depth*wide)
	for i := 0; i < wide; i += 8 {
		for r := range w.rows {
			w.rows[r] = &weights[(first+min(i+r, n-1))*depth]
		}
		w.transpose(w.b[i:], wide, depth)
	}
	copy(dst[first*depth:], w.b[:depth*wide])
	for _, b := range g.bands {
		if b.filters == 0 || !j.banded {
			continue
		}
		to := dst[w.k.whole(m)*b.filters+first*len(b.offsets):]
		for ch := range depth / taps {
			copy(to[ch*b.taps*wide:], w.b[(ch*taps+b.from)*wide:][:b.taps*wide])
		}
	}
}
