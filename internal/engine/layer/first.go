package layer

import "slices"

// A classifier such as BERT or ViT reads only the first position of its last block. To save work, the dense layers of
// that block multiply only the first row of each record. Their outputs at the other positions are 0, and so are the
// gradients that reach those positions.

// ReadsOnlyFirst reports whether a layer needs only the first position of the given input, which has the shape
// (positions, features). firstOut means that only the first position of the layer's own output is used.
//
// A layer qualifies only if it produces finite values from rows of zeros and passes a zero gradient to the unused rows.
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

// firstRows is a compact copy of the first position of every non-empty record in a batch.
type firstRows struct {
	rows  []int // rows lists the batch row at which each non-empty record starts.
	lanes []int // lanes divides the field rows among the lanes (slices of the batch): lane i has rows[lanes[i]:lanes[i+1]].
	// in and out hold the dense layer's input and output at the first position of each sequence, with one row per
	// non-empty record.
	in, out []float32
}

// firstRows finds the first row of every non-empty record in the pass, and sizes the buffers for those rows.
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

// forwardFirst computes the output for the first position of each record, and sets the other positions to 0.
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

	if x := p.X(0); x != nil { // x is nil in a frozen layer, which needs no weight gradient and so does not save its input.
		f.gather(f.in, x, d.In)
		p.gemmLanes(0, nil, f.out, f.in, d.Out, d.In, f.lanes)
	}

	if dx := p.DX(0); dx != nil {
		d.ProjectBack(p, f.in, f.out, len(f.rows))
		f.scatter(p, dx, f.in, d.In)
	}
}
