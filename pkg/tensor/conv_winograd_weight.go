package tensor

import "unsafe"

// These constants limit the blocks in which a Winograd weight gradient is computed. winogradSide is the maximum number
// of input channels, and also of output channels, in one parallel part. Within a part, each matrix product covers
// winogradRows input channels and one panel of output channels.
const (
	winogradSide = 128
	winogradRows = 48
)

// winogradPart computes the i-th block of input and output channels of the weight gradient with Winograd's algorithm.
// It works on a copy of that block in the scratch buffer w.spare, where the output channels are interleaved in groups
// of 16.
func (j *weightJob) winogradPart(w *worker, i int) {
	c, depth := &j.plan.c, j.plan.c.depth()
	cuts := pieceCount(c.OutC, j.outs)
	in, out := i/cuts*j.ins, i%cuts*j.outs
	ins, outs := interval{in, min(in+j.ins, c.InC)}, interval{out, min(out+j.outs, c.OutC)}
	grad, taps := j.dst.Float, 9*ins.len()
	if grad == nil {
		grad = floats(j.dst.Int)
	}
	w.spare = grow(w.spare, outs.len()*taps)
	for o := 0; o < outs.len(); o += blockWidth {
		w.interleave(w.spare[o*taps:], 0, grad[(out+o)*depth+9*in:], planes{blockWidth, depth, 1, 0, taps})
	}
	for lane := range len(j.rows) - 1 {
		j.winogradLane(w, lane, ins, outs)
	}
	for o := 0; o < outs.len(); o += blockWidth {
		w.deinterleave(grad[(out+o)*depth+9*in:], depth, w.spare[o*taps:], blockWidth, taps)
	}
}

// winogradLane adds the weight gradient of one lane (slice of the batch) to w.spare.
//
// If the lane has too many tiles to transform at once, they are processed in several rounds, and all sums must be kept
// between rounds. Otherwise every product reuses the same small buffer for its sums.
func (j *weightJob) winogradLane(w *worker, lane int, ins, outs interval) {
	p, panel := &j.plan.winograd[convForward], w.k.panel()
	x, dy, sums := &w.blocks.a, &w.blocks.b, &w.blocks.c
	all := interval{j.rows[lane] * p.high, j.rows[lane+1] * p.high}
	rounds, keep := pieceCount(all.len(), max(w.k.winogradTiles/p.wide, 1)), 0
	if rounds > 1 {
		keep = 1
		sums.reshape(pieceCount(outs.len(), panel)*ins.len(), panel)
	} else {
		sums.reshape(winogradRows, panel)
	}
	for round := range rounds {
		rows := all.piece(round, rounds)
		x.reshape(rows.len()*p.wide, ins.len()|blockWidth)
		dy.reshape(rows.len()*p.wide, outs.len()|blockWidth)
		p.transformTiles(w, x, 0, &p.in, j.x, rows, ins)
		p.transformTiles(w, dy, 0, &p.out, j.dy, rows, outs)
		for o := 0; o < outs.len(); o += panel {
			for in := 0; in < ins.len(); in += winogradRows {
				product := pointProduct{rows: min(winogradRows, ins.len()-in), cols: min(panel, outs.len()-o), k: rows.len() * p.wide,
					a: x.data[in:], aRow: 1, aCol: x.row, aPoint: x.point, b: dy.data[o:], bRow: dy.row, bPoint: dy.point,
					c: sums.data[keep*(o*ins.len()+in*panel):], cRow: panel, cPoint: sums.point, load: round > 0}
				w.multiplyPoints(&product)
				for col := 0; col < product.cols && round == rounds-1; col += blockWidth {
					j.addFilters(w, lane, w.spare[9*((o+col)*ins.len()+in*blockWidth):][:9*product.rows*blockWidth], product.c[col:])
				}
			}
		}
	}
}

// addFilters converts a lane's sums from the Winograd domain back to 3 x 3 filter gradients, and adds them to grad.
// grad holds 16 interleaved output channels.
func (j *weightJob) addFilters(w *worker, lane int, grad, sums []float32) {
	p, m := &j.plan.winograd[convForward], &w.blocks.c
	w.sum = grow(w.sum, len(grad))
	p.applyTransform(w, transformFilterBack, transform{n: len(grad) / (9 * blockWidth),
		src: start(sums), srcNext: 4 * m.row, from: start(m.offsets[:]), dst: start(w.sum), dstNext: 9 * blockBytes, to: start(p.taps)})
	if j.dst.Float != nil {
		v := w.resetVec(len(grad))
		v.p, v.x, v.y = start(grad), start(grad), start(w.sum)
		w.k.opAdd(v)
		return
	}
	top := &w.tops[lane*laneWidth]
	*top = w.quantize(unsafe.Slice((*int32)(start(grad)), len(grad)), w.sum[:len(grad)], j.dst.Scale, *top)
}
