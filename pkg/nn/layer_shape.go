package nn

func flattenKind() LayerKind {
	return LayerKind{
		Entry: Entry{Name: "flatten", Class: classLayer, Shapes: "(a, b, …) -> (a b …)", Summary: "joins all axes of a record into one vector"},
		Fit: func(s *Site) Fitted {
			in, ok := s.one("flatten")
			if !ok {
				return Fitted{}
			}
			return Fitted{Alias: true, Out: []int{size(in)}}
		},
	}
}

func reshapeKind() LayerKind {
	return LayerKind{
		Entry: Entry{Name: "reshape", Class: classLayer, Shapes: "(…) -> shape", Summary: "gives a record another shape with the same number of elements",
			Fields: []Field{
				integers("shape", 0, "the new shape; 0 keeps the length of that axis, and one axis may be -1 and then follows from the others. "+
					"A variable length must stay the first axis: [0, heads, -1]").required().min(-1).short(),
			}},
		Fit: fitReshape,
	}
}

func fitReshape(s *Site) Fitted {
	in, ok := s.one("reshape")
	if !ok {
		return Fitted{}
	}
	out := append([]int(nil), s.Ints("shape")...)
	free, product := -1, 1
	for i, d := range out {
		switch {
		case d == -1 && free < 0:
			free = i
		case d == 0 && i < len(in):
			out[i], product = in[i], product*in[i]
		case d < 1:
			s.Fail("shape", "has an axis of %d; every axis but one -1 must be at least 1, or 0 to keep an axis of %s", d, shapeString(in))
			return Fitted{}
		default:
			product *= d
		}
	}
	if free >= 0 && size(in)%product == 0 {
		out[free] = size(in) / product
	}
	if size(out) != size(in) {
		s.Fail("shape", "%s does not hold the %d elements of %s", shapeString(s.Ints("shape")), size(in), shapeString(in))
		return Fitted{}
	}
	if s.variable() && (len(out) < 2 || out[0] != in[0]) {
		s.Fail("shape", "%s would mix the positions of a sequence of variable length; begin it with 0, followed by the shape of one position, or pool with sequence_pool first",
			shapeString(s.Ints("shape")))
	}
	return Fitted{Alias: true, Out: out, Sequence: PerPosition}
}

// transpose swaps the two axes of a record: (B, rows, cols) to (B, cols, rows).
type transpose struct{ rows, cols int }

func transposeKind() LayerKind {
	return LayerKind{
		Entry: Entry{Name: "transpose", Class: classLayer, Shapes: "(a, b) -> (b, a)", Summary: "swaps the two axes of a record: (positions, features) to (channels, length) and back"},
		Fit: func(s *Site) Fitted {
			in, ok := s.one("transpose")
			if !ok {
				return Fitted{}
			}
			if s.variable() {
				s.Fail("", "transpose cannot move a variable length; remove it: conv1d and sequence_pool read such a sequence as (positions, features)")
				return Fitted{}
			}
			if len(in) != 2 {
				s.Fail("", "transpose works on two axes, but its input is %s", shapeString(in))
				return Fitted{}
			}
			return Fitted{Layer: transpose{rows: in[0], cols: in[1]}, Out: []int{in[1], in[0]}}
		},
	}
}

func (l transpose) Forward(p *Pass) {
	l.swap(p, p.Y(), p.X(0), l.rows, l.cols)
}

func (l transpose) Backward(p *Pass) {
	if dx := p.DX(0); dx != nil {
		l.swap(p, dx, p.DY(), l.cols, l.rows)
	}
}

func (l transpose) swap(p *Pass, to, from []float32, rows, cols int) {
	n := rows * cols
	for r := range p.Rows() {
		p.Engine().Transpose(to[r*n:][:n], from[r*n:][:n], rows, cols)
	}
}

// upsample repeats every pixel in squares of side x side pixels.
type upsample struct{ channels, height, width, side int }

func upsampleKind() LayerKind {
	return LayerKind{
		Entry: Entry{Name: "upsample", Class: classLayer, Shapes: "(c, h, w) -> (c, factor h, factor w)", Summary: "nearest-neighbor upsampling of an image (channels, height, width)",
			Fields: []Field{integer("factor", 2, "factor by which height and width grow").min(1).max(64).short()}},
		Fit: func(s *Site) Fitted {
			in, ok := s.image("upsample")
			if !ok {
				return Fitted{}
			}
			f := s.Int("factor")
			return Fitted{Layer: upsample{channels: in[0], height: in[1], width: in[2], side: f}, Out: []int{in[0], in[1] * f, in[2] * f}}
		},
	}
}

func (l upsample) Forward(p *Pass) {
	x, y, wide := p.X(0), p.Y(), l.width*l.side
	for row := range p.Rows() * l.channels * l.height {
		from, to := x[row*l.width:][:l.width], y[row*l.side*wide:][:l.side*wide]
		for i := range wide {
			to[i] = from[i/l.side]
		}
		for s := 1; s < l.side; s++ {
			copy(to[s*wide:][:wide], to[:wide])
		}
	}
}

// Backward adds up the gradients of each square, row by row.
func (l upsample) Backward(p *Pass) {
	dx, dy, wide := p.DX(0), p.DY(), l.width*l.side
	if dx == nil {
		return
	}
	clear(dx)
	for row := range p.Rows() * l.channels * l.height {
		to, from := dx[row*l.width:][:l.width], dy[row*l.side*wide:][:l.side*wide]
		for i, v := range from {
			to[i%wide/l.side] += v
		}
	}
}
