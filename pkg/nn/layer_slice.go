package nn

import "slices"

// part takes a range of one axis of a record. It treats x as rows of inner elements,
// outer of them per record; a row of y is the size elements of a row of x that start at
// from.
type part struct{ outer, inner, from, size int }

func sliceKind() LayerKind {
	return LayerKind{
		Entry: Entry{Name: "slice", Class: classLayer, Shapes: "(…, n, …) -> (…, end - start, …)", Summary: "takes part of its input along one axis: some of the channels, or a strip of an image",
			Fields: []Field{
				integer("start", 0, "index of the first element taken").min(0).max(1 << 30),
				integer("end", 0, "index after the last element taken; 0 takes everything to the end").min(0).max(1 << 30),
				integer("axis", 0, "axis of a record to slice; -1 is the last").min(-1).max(7),
			}},
		Fit: fitSlice,
	}
}

func fitSlice(s *Site) Fitted {
	in, ok := s.one("slice")
	if !ok {
		return Fitted{}
	}
	axis, start, end := s.axis("slice", len(in)), s.Int("start"), s.Int("end")
	if axis < 0 || axis >= len(in) {
		s.Fail("axis", "the input %s has no axis %d", shapeString(in), axis)
		return Fitted{}
	}
	if end == 0 {
		end = in[axis]
	}
	if start >= end || end > in[axis] {
		s.Fail("", "cannot take elements %d to %d of axis %d, which has %d", start, end, axis, in[axis])
		return Fitted{}
	}
	out, each := slices.Clone(in), size(in[axis+1:])
	out[axis] = end - start
	return Fitted{Layer: part{outer: size(in[:axis]), inner: in[axis] * each, from: start * each, size: out[axis] * each}, Out: out}
}

func (l part) Forward(p *Pass) {
	x, y := p.X(0), p.Y()
	for r := range p.Rows() * l.outer {
		copy(y[r*l.size:][:l.size], x[r*l.inner+l.from:])
	}
}

func (l part) Backward(p *Pass) {
	dx, dy := p.DX(0), p.DY()
	if dx == nil {
		return
	}
	clear(dx)
	for r := range p.Rows() * l.outer {
		copy(dx[r*l.inner+l.from:][:l.size], dy[r*l.size:])
	}
}
