package tensor

import "slices"

// This file computes y and dx of depthwise convolutions on channels-last images. Their channels are already
// interleaved, so they need not be copied into blocks of 16 channels. The kernel reads a padded copy of a band of rows
// with all its channels, and writes directly into the result.

// planDirect sets p.direct, the offset tables for working directly on channels-last images. It does nothing unless both
// the input and the result are channels-last and the offsets fit in an int32.
func (p *depthwisePass) planDirect() {
	if !p.last || !p.in.last || max(p.inRows*p.in.cols, p.rows*p.width) > maxImage/2/p.channels {
		return
	}
	spread := func(offsets []int32) []int32 {
		offsets = slices.Clone(offsets)
		for i, at := range offsets {
			offsets[i] = at / blockBytes * int32(4*p.channels)
		}
		return offsets
	}
	p.direct = new([2][]depthwisePhase)
	for i, rows := range []int{p.rows, (p.height-1)%p.rows + 1} {
		for _, ph := range p.phases {
			n := phaseSize(rows, ph.first, ph.stride) * ph.width
			ph.ins, ph.outs, ph.taps = wholeGroups(spread(ph.ins[:n])), wholeGroups(spread(ph.outs[:n])), spread(ph.taps)
			p.direct[i] = append(p.direct[i], ph)
		}
	}
}

// directPart computes the i-th range of row bands of a channels-last depthwise convolution. It processes 16 channels at
// a time. If the number of channels is not a multiple of 16, the last 16 overlap the previous ones.
func (j *depthwiseJob) directPart(w *worker, i int) {
	c, p := &j.plan.c, &j.plan.depthwise[j.kind]
	bands, taps := pieceCount(p.height, p.rows), c.KH*c.KW
	all := interval{0, j.n * bands}.piece(i, j.parts)
	w.spare = grow(w.spare, (p.channels+blockWidth)*taps)
	for ch := 0; ch < p.channels && all.len() > 0; ch += blockWidth {
		copy(w.spare[ch*taps:][:blockWidth*taps], w.depthwiseFilters(p, j.w[min(ch, p.channels-blockWidth)*taps:], blockWidth, taps))
	}
	for at := all.from; at < all.to; at++ {
		j.directBand(w, w.spare, at/bands, at%bands)
	}
}

func (j *depthwiseJob) directBand(w *worker, filters []float32, n, band int) {
	c, p, s := &j.plan.c, &j.plan.depthwise[j.kind], &w.stencil
	pixels := min(p.rows, p.height-band*p.rows) * p.width
	in, y := w.padBand(&p.in, j.src, n, band*p.advance, p.inRows), j.dst[p.at(n, 0, band*p.rows*p.width):][:pixels*p.channels]
	phases := p.direct[flag((band+1)*p.rows >= p.height)]
	for ch := 0; ch < p.channels; ch += blockWidth {
		first, taps := min(ch, p.channels-blockWidth), filters[ch*c.KH*c.KW:]
		*s = stencil{x: start(in[first:]), y: start(y[first:])}
		p.lookAhead(s, j.src, j.dst, n, band, ch, pieceCount(pixels, stencilGroup))
		for i := range phases {
			ph := &phases[i]
			s.w, s.ins, s.outs, s.taps, s.k = start(taps), start(ph.ins), start(ph.outs), start(ph.taps), len(ph.kernel)
			s.groups = len(ph.ins) / stencilGroup
			if s.groups > 0 {
				w.k.depthwise(s)
			}
			taps = taps[len(ph.kernel)*blockWidth:]
		}
	}
	for at := 0; at < len(y) && j.bias != nil; at += p.channels {
		w.add(y[at:][:p.channels], j.bias[:p.channels])
	}
	if j.act != ActNone {
		w.actForward(y, y, j.act)
	}
}

// padBand returns a zero-padded copy of some rows of the channels-last image n. The last two arguments are the first
// row to copy, counted in the padded image, and the number of rows.
func (w *worker) padBand(p *padding, src []float32, n, first, rows int) []float32 {
	step, line, done := p.cols*p.channels, p.width*p.channels, 0
	w.blocks.in = grow(w.blocks.in, rows*step)
	dst := w.blocks.in
	for h := max(first-p.top, 0); h < min(first+rows-p.top, p.height); h++ {
		at := (h+p.top-first)*step + p.left*p.channels
		clear(dst[done:at])
		done = at + copy(dst[at:][:line], src[p.at(n, 0, h*p.width):])
	}
	clear(dst[done : rows*step])
	return dst
}

// lookAhead makes the depthwise kernel prefetch the next band of rows of the input x and of the result y. It stores the
// addresses in the kernel arguments s. The current band is computed 16 channels at a time, and each of these calls
// prefetches its own fraction of the next band. groups is the number of kernel iterations over which the prefetches are
// spread.
func (p *depthwisePass) lookAhead(s *stencil, x, y []float32, n, band, ch, groups int) {
	read := func(band int) int { return min(max(band*p.advance+p.inRows-p.in.top, 0), p.in.height) }
	written := func(band int) int { return min((band+1)*p.rows, p.height) }
	if written(band) < p.height {
		s.aheadX, s.linesX = p.in.share(x, n, ch, interval{read(band), read(band + 1)}, groups)
		s.aheadY, s.linesY = p.share(y, n, ch, interval{written(band), written(band + 1)}, groups)
		return
	}
	s.aheadX, s.linesX = p.in.share(x, n+1, ch, interval{0, read(0)}, groups)
	s.aheadY, s.linesY = p.share(y, n+1, ch, interval{0, written(0)}, groups)
}

// share returns the memory that the depthwise kernel should prefetch while it computes the 16 channels that start at
// channel ch. The given rows of the channels-last image n are divided evenly among all such blocks of channels. The
// last argument is the number of iterations that the kernel runs. The results are the start address and the number of
// cache lines to prefetch per iteration.
func (m *images) share(x []float32, n, ch int, rows interval, steps int) (at uintptr, lines int) {
	first, pixels := m.at(n, 0, rows.from*m.width), rows.len()*m.width
	if !m.last || first >= len(x) {
		return 0, 0
	}
	return uintptr(start(x)) + uintptr(4*(first+ch*pixels)), pieceCount(pixels, steps)
}
