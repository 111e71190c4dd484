package nn

// The last layer of a language model is its largest, and instruction tuning has a loss only at
// the positions of answers. That layer therefore runs on the positions with a nonzero mask alone,
// which are moved together for it. The logits and gradients of the others are 0. A chunkedHead
// skips them by itself.

// forward runs the layer of the pass.
func (p *pass) forward() {
	if p.e.plan.isChunked(p.n) && !p.predicts {
		return // the loss runs it
	}
	if !p.n.masked || p.mask == nil {
		p.n.Layer.Forward(&p.Pass)
		return
	}
	y, mask := p.Y(), p.mask[:p.view().rows]
	p.onMaskedRows(p.n.Layer.Forward)
	scatterRows(y, mask)
}

// backward runs the layer of the pass backward.
func (p *pass) backward() {
	if p.e.plan.isChunked(p.n) {
		p.e.mem.chunker.run(p)
		return
	}
	if !p.n.masked || p.mask == nil {
		if p.n.Layer.Backward(&p.Pass); p.view().postponed {
			p.e.back.postponed = *p
		}
		return
	}
	dx, mask := p.DX(0), p.mask[:p.view().rows]
	gatherRows(p.DY(), mask)
	p.onMaskedRows(p.n.Layer.Backward)
	scatterRows(dx, mask)
}

// onMaskedRows calls f while the pass and its input consist of the rows with a nonzero mask.
func (p *pass) onMaskedRows(f func(*Pass)) {
	x, rows, bounds := p.X(0), p.view().rows, p.view().bounds
	width, kept, keptBounds := len(x)/rows, 0, append(p.e.mem.room.laneRows[:0], 0)
	swap := func(i, j int) {
		for c := range width {
			x[i*width+c], x[j*width+c] = x[j*width+c], x[i*width+c]
		}
	}
	for lane, end := range bounds[1:] {
		for r := bounds[lane]; r < end; r++ {
			if p.mask[r] != 0 {
				swap(kept, r)
				kept++
			}
		}
		keptBounds = append(keptBounds, kept)
	}
	if p.view().rows, p.view().bounds = kept, keptBounds; kept > 0 {
		f(&p.Pass)
	}
	p.view().rows, p.view().bounds = rows, bounds
	for r := rows - 1; r >= 0; r-- { // other layers may need the input
		if p.mask[r] != 0 {
			kept--
			swap(kept, r)
		}
	}
}

// gatherRows moves the rows with a nonzero mask to the beginning of x.
func gatherRows(x, mask []float32) {
	width, to := len(x)/len(mask), x
	for r, m := range mask {
		if m != 0 {
			to = to[copy(to, x[r*width:][:width]):]
		}
	}
}

// scatterRows moves the first rows of x to those with a nonzero mask, and clears the others.
func scatterRows(x, mask []float32) {
	width, kept := len(x)/len(mask), 0
	for _, m := range mask {
		if m != 0 {
			kept++
		}
	}
	for r := len(mask) - 1; r >= 0; r-- {
		if row := x[r*width:][:width]; mask[r] == 0 {
			clear(row)
		} else {
			kept--
			copy(row, x[kept*width:])
		}
	}
}
