package tensor

// This file implements ChannelNorm for inputs with one element per channel and row, such as the output of a dense
// layer. SIMD vectors run along the channels, so each channel is summed sequentially over the rows.

// scratchRow returns the i-th of the five scratch rows. Each has one element per channel.
func (j *normJob) scratchRow(i int) []float32 { return j.spare[i*j.Count:][:j.Count] }

func (j *normJob) forwardRows(w *worker) {
	j.measureRows(w)
	j.applyRows(w)
}

func (j *normJob) measureRows(w *worker) {
	mean, variance := j.Mean[:j.Count], j.Variance[:j.Count]
	clear(mean)
	for r := range j.Rows {
		w.add(mean, j.row(j.X, r))
	}
	w.scale(mean, mean, j.each())
	clear(variance)
	for r := range j.Rows {
		d := j.centred(w, r)
		j.addProduct(w, variance, d, d)
	}
	w.scale(variance, variance, j.each())
}

func (j *normJob) applyRows(w *worker) {
	scale, shift := j.scratchRow(0), j.scratchRow(1)
	for ch := range scale {
		j.setScale(ch)
	}
	for r := range j.Rows {
		y := j.row(j.y, r)
		w.affineRow(y, j.centred(w, r), scale, shift)
		if j.Plus != nil {
			w.add(y, j.row(j.Plus, r))
		}
		if j.Act != ActNone {
			w.actForward(y, y, j.Act)
		}
	}
}

// centred returns row r of the input minus the channel means. The result is valid until the next call.
func (j *normJob) centred(w *worker, r int) []float32 {
	d := j.scratchRow(4)
	v := w.resetVec(j.Count)
	v.p, v.x, v.y = start(d), start(j.row(j.X, r)), start(j.Mean)
	w.k.opSub(v)
	return d
}

// addProduct adds x*y to dst, element by element. The product is rounded before it is added.
func (j *normJob) addProduct(w *worker, dst, x, y []float32) {
	product := j.scratchRow(3)
	v := w.resetVec(j.Count)
	v.p, v.x, v.y = start(product), start(x), start(y)
	w.k.opMul(v)
	w.add(dst, product)
}

func (j *normJob) backwardRows(w *worker) {
	j.sumBackRows(w)
	if j.dx != nil {
		j.inputGradRows(w)
	}
}

func (j *normJob) sumBackRows(w *worker) {
	dw, db := j.dw[:j.Count], j.db[:j.Count]
	clear(dw)
	clear(db)
	for ch := 0; ch < j.Count && j.Act.ReadsX(); ch++ {
		j.setScale(ch)
	}
	for r := range j.Rows {
		dy := j.row(j.dy, r)
		if j.Act.ReadsX() {
			w.affineRow(j.scratchRow(2), j.centred(w, r), j.scratchRow(0), j.scratchRow(1))
			w.actBackward(dy, j.scratchRow(2), j.Act)
		} else if j.Act != ActNone {
			w.actBackward(dy, j.row(j.y, r), j.Act)
		}
		w.add(db, dy)
		j.addProduct(w, dw, dy, j.centred(w, r))
	}
	for ch := range dw {
		j.setSums(ch, db[ch], dw[ch])
	}
}

func (j *normJob) inputGradRows(w *worker) {
	a, b, shift := j.scratchRow(0), j.scratchRow(1), j.scratchRow(2)
	for ch := range a {
		j.setInputGradFactors(ch)
	}
	for r := range j.Rows {
		d := j.centred(w, r)
		v := w.resetVec(j.Count)
		v.p, v.x, v.y = start(j.row(j.dx, r)), start(j.row(j.dy, r)), start(d)
		v.z, v.u, v.a = start(a), start(b), start(shift)
		w.k.opChannelsBack(v)
	}
}
