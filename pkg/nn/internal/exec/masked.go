package exec

import "github.com/lockstep-ml/lockstep/pkg/nn/internal/layer"

// The last layer of a language model is its largest, and instruction tuning has a loss only at
// the positions of answers. That layer therefore runs on the positions with a nonzero mask alone,
// which are moved together for it. The logits and gradients of the others are 0. A ChunkedHead
// skips them by itself.

// Forward runs the layer of the pass.
func (p *Pass) Forward() {
	if p.E.Plan.IsChunked(p.N) && !p.predicts {
		return // the loss runs it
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

// backward runs the layer of the pass backward.
func (p *Pass) backward() {
	if p.E.Plan.IsChunked(p.N) {
		p.E.Mem.chunker.run(p)
		return
	}
	if !p.N.Masked || p.Mask == nil {
		if p.N.Layer.Backward(&p.Pass); p.view().Postponed {
			p.E.Back.Postponed = *p
		}
		return
	}
	dx, mask := p.DX(0), p.Mask[:p.view().Rows]
	gatherRows(p.DY(), mask)
	if d, _ := p.N.Layer.(layer.Dense); d.Softcap > 0 { // it reads its output
		gatherRows(p.Y(), mask)
		defer scatterRows(p.Y(), mask)
	}
	p.onMaskedRows(p.N.Layer.Backward)
	scatterRows(dx, mask)
}

// onMaskedRows calls f while the pass and its input consist of the rows with a nonzero mask.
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
	if p.view().Rows, p.view().Bounds = kept, keptBounds; kept > 0 {
		f(&p.Pass)
	}
	p.view().Rows, p.view().Bounds = rows, bounds
	for r := rows - 1; r >= 0; r-- { // other layers may need the input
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
