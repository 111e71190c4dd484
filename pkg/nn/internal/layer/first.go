package layer

import "slices"

// A classifier such as BERT or ViT reads only the first position of its last block. The dense layers of that block
// therefore multiply only the first row of each record. Their other outputs are 0, like the gradients that reach them.

// ReadsOnlyFirst reports whether a layer needs only the first position of an input (positions, features). firstOut
// says the same of its output. The layer must stay finite on rows of zeros, and give unread rows a gradient of 0.
func ReadsOnlyFirst(l Layer, input int, firstOut bool) bool {
	switch l := l.(type) {
	case sequencePool:
		return l.kind == "first" && l.skip == 0
	case Dense, LoRA, Add, Activation, dropout:
		return firstOut
	case layerNorm:
		return firstOut && l.epsilon > 0
	case SDPA:
		return firstOut && input == operandQ && !l.fused
	}
	return false
}

// firstRows holds the first row of each record that has any.
type firstRows struct {
	rows    []int     // of the batch
	lanes   []int     // separates rows, as Batch.Rows does
	in, out []float32 // (rows, In) and (rows, Out)
}

// firstRows finds the rows of a pass, and makes room for them.
func (d Dense) firstRows(p *Pass) *firstRows {
	f, bounds := &p.v.Room.first, p.v.Batch.Rows
	f.rows = f.rows[:0]
	f.lanes = append(f.lanes[:0], 0)
	for lane, end := range bounds[1:] {
		for r := bounds[lane]; r < end; r++ {
			if start, n := p.span(r); n > 0 {
				f.rows = append(f.rows, start)
			}
		}
		f.lanes = append(f.lanes, len(f.rows))
	}

	in, out := len(f.rows)*d.In, len(f.rows)*d.Out
	f.in = slices.Grow(f.in[:0], in)[:in]
	f.out = slices.Grow(f.out[:0], out)[:out]
	return f
}

func (f *firstRows) gather(first, all []float32, width int) {
	for i, row := range f.rows {
		copy(first[i*width:][:width], all[row*width:])
	}
}

func (f *firstRows) scatter(p *Pass, all, first []float32, width int) {
	p.Engine().Fill(all, 0)
	for i, row := range f.rows {
		copy(all[row*width:][:width], first[i*width:])
	}
}

// forwardFirst is Forward for the first position of each record.
func (d Dense) forwardFirst(p *Pass) {
	f := d.firstRows(p)
	f.gather(f.in, p.X(0), d.In)
	d.Project(p, f.out, f.in, len(f.rows))
	f.scatter(p, p.Y(), f.out, d.Out)
}

// backwardFirst computes the gradients of the weight and the input from the first position of each record.
func (d Dense) backwardFirst(p *Pass) {
	f := d.firstRows(p)
	f.gather(f.out, p.DY(), d.Out)

	if x := p.X(0); x != nil { // a frozen layer does not save it
		f.gather(f.in, x, d.In)
		p.gemmLanes(0, f.out, f.in, d.Out, d.In, f.lanes)
	}

	if dx := p.DX(0); dx != nil {
		d.ProjectBack(p, f.in, f.out, len(f.rows))
		f.scatter(p, dx, f.in, d.In)
	}
}
