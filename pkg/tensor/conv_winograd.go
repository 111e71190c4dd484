package tensor

// winogradJob computes y or dx with Winograd's algorithm, in two stages.
//
// The first stage transforms one operand into a buffer that all threads share. That operand is normally the filters,
// but it is the input tiles if the filters are larger. In the second stage, each parallel part covers some rows of
// tiles and some channels of the result. It transforms the other operand, multiplies, and applies the output transform
// while the products are still in the caches.
type winogradJob struct {
	convCall
	pass *winogradPass
	// shared holds the Winograd transform of either the input tiles or the filters. The first stage computes it, and
	// all threads read it in the second stage. It has one row per tile or, for filters, one row per input channel of
	// each panel.
	shared     pointMatrices
	shareTiles bool
	// second is true during the second stage of the Winograd convolution, which multiplies the transformed tiles and
	// filters.
	second bool
	rows   interval // rows is the range of tile rows that is being computed.
	// These are the numbers of ranges into which the tile rows and the channels are split for the threads.
	rowCuts, channelCuts int
	unit                 int // unit is the number of result channels that are multiplied at once: a whole panel, or 16.
}

func (e *Engine) runWinograd(call *convCall) {
	j, p := &e.winograd, &call.plan.winograd[call.kind]
	j.convCall, j.pass, j.unit = *call, p, e.k.panel()
	all := interval{0, j.n * p.high}
	// Compute how many transformed tiles or filters fit in the buffer that the threads share.
	most := max(e.k.winogradShared/winogradPoints/p.in.channels, 1)
	j.shareTiles = p.out.channels > min(all.len()*p.wide, most)
	if j.shareTiles {
		rounds := pieceCount(all.len(), max(most/p.wide, 1))
		for i := range rounds {
			j.rows = all.piece(i, rounds)
			j.runSharedTiles(e)
		}
	} else {
		j.rows = all
		j.runSharedFilters(e)
	}
	j.convCall = convCall{}
}

// minTiles is the minimum number of Winograd tiles per parallel part. With fewer, a part spends too much of its time on
// the filters.
const minTiles = 24

func (j *winogradJob) runSharedTiles(e *Engine) {
	p, rows := j.pass, j.rows.len()
	j.unit = e.k.panel()
	if pieceCount(p.out.channels, j.unit)*partsOf(rows*p.wide, minTiles, rows) < e.threads {
		j.unit = blockWidth
	}
	panels, images := pieceCount(p.out.channels, j.unit), pieceCount(rows, p.high)
	j.shared.reshape(rows*p.wide, p.in.channels|blockWidth)
	j.run(e, false, images, min(pieceCount(e.threads, images), p.in.channels/blockWidth))
	j.run(e, true, partsOf(rows*p.wide, minTiles, min(pieceCount(e.threads, panels), rows)), panels)
}

// runSharedFilters runs both stages, with the transformed filters shared among the threads. It splits the channels only
// if there are too few tiles for all threads, because every range of channels must transform the tiles again.
func (j *winogradJob) runSharedFilters(e *Engine) {
	p, rows := j.pass, j.rows.len()
	panels, cuts := pieceCount(p.out.channels, e.k.panel()), pieceCount(rows, max(e.k.winogradTiles/p.wide, 1))
	j.shared.reshape(panels*p.in.channels, e.k.panel())
	j.run(e, false, min(pieceCount(e.threads, panels), p.in.channels/blockWidth), panels)
	channelCuts := min(pieceCount(e.threads, partsOf(rows*p.wide, minTiles, rows)), panels)
	// Adjust the number of channel ranges, so that all ranges get about the same number of channel panels.
	channelCuts = min(pieceCount(panels, panels/channelCuts), e.threads)
	j.run(e, true, min(pieces(cuts, 1, e.threads/channelCuts), rows), channelCuts)
}

// run runs the first or the second stage on the thread pool, split into rowCuts x channelCuts parts.
func (j *winogradJob) run(e *Engine, second bool, rowCuts, channelCuts int) {
	j.second, j.rowCuts, j.channelCuts = second, rowCuts, channelCuts
	e.pool.run(j, rowCuts*channelCuts)
}

func (j *winogradJob) part(w *worker, i int) {
	p, panel := j.pass, w.k.panel()
	row, channel := i/j.channelCuts, i%j.channelCuts
	panels := interval{0, pieceCount(p.out.channels, j.unit)}.piece(channel, j.channelCuts)
	switch {
	case j.second:
		j.multiply(w, j.rows.piece(row, j.rowCuts), panels)
	case j.shareTiles:
		rows, blocks := j.rows.piece(row, j.rowCuts), interval{0, p.in.channels / blockWidth}.piece(channel, j.channelCuts)
		at := (rows.from-j.rows.from)*p.wide*j.shared.row + blocks.from*blockWidth
		p.transformTiles(w, &j.shared, at, &p.in, j.src, rows, interval{blocks.from * blockWidth, blocks.to * blockWidth})
	default:
		steps := interval{0, p.in.channels}.piece(row, j.rowCuts)
		for n := panels.from; n < panels.to; n++ {
			j.transformFilters(w, &j.shared, (n*p.in.channels+steps.from)*panel, n*panel, steps)
		}
	}
}

// transformFilters applies the Winograd transform to the filters of one panel of result channels, and stores them in m.
// The remaining arguments are the index in m at which to start, the panel's first channel, and the range of input
// channels to transform.
func (j *winogradJob) transformFilters(w *worker, m *pointMatrices, at, first int, steps interval) {
	p, depth := j.pass, j.plan.c.depth()
	src := planes{channels: blockWidth, channelStep: depth, rows: steps.len(), rowStep: 9, width: 9}
	if j.kind == convInput {
		src.channelStep, src.rowStep = 9, depth
	}
	w.blocks.filters = grow(w.blocks.filters, steps.len()*9*blockWidth)
	for ch := first; ch < min(first+j.unit, p.out.channels); ch += blockWidth {
		w.interleave(w.blocks.filters, 9*blockWidth, j.w[ch*src.channelStep+steps.from*src.rowStep:], src)
		p.applyTransform(w, transformFilter, transform{n: steps.len(),
			src: start(w.blocks.filters), srcNext: 9 * blockBytes, from: start(p.taps),
			dst: start(m.data[at+ch-first:]), dstNext: 4 * m.row, to: start(m.offsets[:])})
	}
}

// multiply runs the second stage of a Winograd convolution, for the given rows of tiles and panels of result channels.
// The first stage has already transformed either the filters or the input tiles. multiply transforms the other of the
// two, multiplies them, and stores the result.
func (j *winogradJob) multiply(w *worker, rows, panels interval) {
	p, panel, own, sums := j.pass, j.unit, &w.blocks.a, &w.blocks.c
	all, count := interval{0, p.in.channels}, rows.len()*p.wide
	tiles, filters, at := own, &j.shared, 0
	if j.shareTiles {
		tiles, filters, at = filters, tiles, (rows.from-j.rows.from)*p.wide*j.shared.row
		own.reshape(all.len(), panel)
	} else {
		own.reshape(count, all.len()|blockWidth)
		p.transformTiles(w, own, 0, &p.in, j.src, rows, all)
	}
	sums.reshape(count, panel)
	for first := panels.from * panel; first < panels.to*panel; first += panel {
		b, cols := filters.data, min(panel, p.out.channels-first)
		if j.shareTiles {
			j.transformFilters(w, own, 0, first, all)
		} else {
			b = b[first*all.len():]
		}
		w.multiplyPoints(&pointProduct{rows: count, cols: cols, k: all.len(),
			a: tiles.data[at:], aRow: tiles.row, aCol: 1, aPoint: tiles.point,
			b: b, bRow: panel, bPoint: filters.point, c: sums.data, cRow: panel, cPoint: sums.point})
		for ch := 0; ch < cols; ch += blockWidth {
			j.storeTiles(w, sums, ch, rows, first+ch)
		}
	}
}

// storeTiles applies the Winograd output transform to the 16 channels at column col of sums, and stores them in the
// result, starting at channel ch.
//
// The last tile of a row may stick out and spill into the start of the following image rows. Tiles are therefore
// written from right to left, so that the correct values overwrite the spill.
func (j *winogradJob) storeTiles(w *worker, sums *pointMatrices, col int, rows interval, ch int) {
	p := j.pass
	plane, size := p.out.height*p.out.width, winogradStep*p.out.width
	for r := rows.from; r < rows.to; {
		n, first := r/p.high, r%p.high
		count := min(p.high-first, rows.to-r)
		w.blocks.out = grow(w.blocks.out, (count*size+winogradStep)*blockWidth)
		for i := range count {
			last := (r+i+1-rows.from)*p.wide - 1
			p.applyTransform(w, transformOutput, transform{n: p.wide,
				src: start(sums.data[last*sums.row+col:]), srcNext: -4 * sums.row, from: start(sums.offsets[:]),
				dst: start(w.blocks.out[(i*size+(p.wide-1)*winogradStep)*blockWidth:]), dstNext: -winogradStep * blockBytes, to: start(p.result)})
		}
		j.storeBlock(w, &p.out.images, w.blocks.out, n, ch, interval{first * size, min((first+count)*size, plane)})
		r += count
	}
}
