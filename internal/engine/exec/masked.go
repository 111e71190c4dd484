package exec

import "github.com/lockstep-ml/lockstep/internal/engine/layer"

// The last layer of a language model is its largest, but in instruction tuning only the positions of answers have a
// loss. That layer therefore runs only on the positions with a nonzero mask, which are moved next to each other for it.
// The logits and gradients of all other positions are set to 0. A ChunkedHead does not need this, because it skips
// those positions by itself.

// Forward runs the forward pass of the current layer.
func (p *Pass) Forward() {
	if p.E.Plan.IsChunked(p.N) && !p.predicts {
		// The last layer of a language model may be computed in chunks, together with its loss. There is nothing to do
		// here in that case.
		return
	}
	if p.texts != nil && p.N.Sequence != layer.PerPosition {
		p.texts.forward(p)
		return
	}
	if !p.N.Masked || p.Mask == nil {
		p.N.Layer.Forward(&p.Pass)
		return
	}
	y, mask := p.Y(), p.Mask[:p.view().Rows]
	p.onMaskedRows(p.N.Layer.Forward)
	scatterRows(y, mask)
}

// backward runs the backward pass of the current layer.
func (p *Pass) backward() {
	if p.E.Plan.IsChunked(p.N) {
		p.E.Mem.chunker.run(p)
		return
	}
	if !p.N.Masked || p.Mask == nil {
		p.bypassTemporaries()
		p.N.Layer.Backward(&p.Pass)
		if p.view().Postponed {
			p.E.Back.Postponed = *p
		}
		return
	}
	dx, mask := p.DX(0), p.Mask[:p.view().Rows]
	gatherRows(p.DY(), mask)
	if d, _ := p.N.Layer.(layer.Dense); d.Softcap > 0 { // With a soft cap, the backward pass also reads the layer's output.
		gatherRows(p.Y(), mask)
		defer scatterRows(p.Y(), mask)
	}
	p.onMaskedRows(p.N.Layer.Backward)
	scatterRows(dx, mask)
}

// onMaskedRows calls f on only the rows that have a nonzero mask. It moves these rows to the front of the layer's input
// for the duration of the call.
func (p *Pass) onMaskedRows(f func(*layer.Pass)) {
	x, rows, bounds := p.X(0), p.view().Rows, p.view().Bounds
	width, kept, keptBounds := len(x)/rows, 0, append(p.E.Mem.Room.LaneRows[:0], 0)
	swap := func(i, j int) {
		for c := range width {
			x[i*width+c], x[j*width+c] = x[j*width+c], x[i*width+c]
		}
	}
	for lane, end := range bounds[1:] {
		for r := bounds[lane]; r < end; r++ {
			if p.Mask[r] != 0 {
				swap(kept, r)
				kept++
			}
		}
		keptBounds = append(keptBounds, kept)
	}
	p.view().Rows, p.view().Bounds = kept, keptBounds
	if kept > 0 {
		f(&p.Pass)
	}
	p.view().Rows, p.view().Bounds = rows, bounds
	for r := rows - 1; r >= 0; r-- { // Restore the order of the rows, because other layers may read this input too.
		if p.Mask[r] != 0 {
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

// scatterRows reverses gatherRows. It moves the leading rows of x back to the positions with a nonzero mask, and zeroes
// all other rows.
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
