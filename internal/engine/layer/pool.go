package layer

import (
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// pool takes the maximum or the mean of each window of each channel:
//
//	x, dx  (B, C, H, W)      y, dy  (B, C, OH, OW)
type pool struct {
	c   tensor.Pool // c is the geometry of the pooling. Each pass sets the batch size N.
	max bool
	// edgeFactors corrects average pooling at the edges of the image. The kernel always divides by the full window
	// size, and these factors turn that into the mean over only those elements that the pooling includes. There is one
	// factor per element of an output plane or, in channels-last layout, of a whole output image. It is nil if all
	// windows are full.
	edgeFactors []float32
}

func poolFields(more ...schema.Field) []schema.Field {
	return append([]schema.Field{
		schema.Integers("size", 2, "height and width of a window").AtLeast(1).AtMost(1 << 12).Nameless(),
		schema.Integers("stride", 0, "the distance by which the window moves between outputs. 0 uses the window's size").AtLeast(0).AtMost(1 << 12),
		schema.Integers("padding", 0, "the padding on each side of the image, which can be at most half of the window's size").AtLeast(0).AtMost(1 << 11),
		schema.Boolean("ceil_mode", false, "adds a partial window at the right and lower edge for pixels that no full window covers"),
	}, more...)
}

func maxPoolKind() LayerKind {
	return LayerKind{
		Entry: schema.Entry{Name: "max_pool", Class: schema.ClassLayer, Shapes: "(c, h, w) -> (c, h', w') with h' = (h + 2 padding - size)/stride + 1", Fields: poolFields(),
			Summary: "the maximum of each window of an image"},
		Fit: func(s *Site) Fitted { return fitPool(s, "max_pool", true) },
	}
}

func avgPoolKind() LayerKind {
	return LayerKind{
		Entry: schema.Entry{Name: "avg_pool", Class: schema.ClassLayer, Shapes: "(c, h, w) -> (c, h', w') with h' = (h + 2 padding - size)/stride + 1",
			Fields:  poolFields(schema.Boolean("count_include_pad", true, "counts the padding as zeros in the mean. With `false`, only the image's own pixels are averaged")),
			Summary: "the mean of each window of an image"},
		Fit: func(s *Site) Fitted { return fitPool(s, "avg_pool", false) },
	}
}

func globalAvgPoolKind() LayerKind {
	return LayerKind{
		Entry: schema.Entry{Name: "global_avg_pool", Class: schema.ClassLayer, Shapes: "(c, …) -> (c)",
			Summary: "global average pooling: the mean of each channel (axis 0 of a record). The padding of a text is ignored"},
		Fit: func(s *Site) Fitted { return fitGlobalPool(s, "global_avg_pool", false) },
	}
}

func globalMaxPoolKind() LayerKind {
	return LayerKind{
		Entry: schema.Entry{Name: "global_max_pool", Class: schema.ClassLayer, Shapes: "(c, …) -> (c)",
			Summary: "global max pooling: the maximum of each channel (axis 0 of a record). The padding of a text is ignored"},
		Fit: func(s *Site) Fitted { return fitGlobalPool(s, "global_max_pool", true) },
	}
}

// fitGlobalPool sets up global pooling as ordinary pooling with a single window that covers the whole channel.
func fitGlobalPool(s *Site, kind string, takeMax bool) Fitted {
	in, ok := s.one(kind)
	if !ok {
		return Fitted{}
	}
	if len(in) < 2 {
		s.Fail("", "%s needs an input with channels and at least one more axis, but its input has shape %s", kind, shapes.String(in))
		return Fitted{}
	}
	if s.at.Transposed > 0 {
		l := sequencePool{kind: "mean", dim: in[1]}
		if takeMax {
			l.kind = "max"
		}
		return l.fitted()
	}
	n := shapes.Size(in[1:])
	c := tensor.Pool{N: 1, C: in[0], H: 1, W: n, KH: 1, KW: n, StrideH: 1, StrideW: n}
	f := Fitted{Layer: pool{c: c, max: takeMax}, Out: []int{in[0]}}
	if takeMax {
		f.KeepInts = []int{in[0]}
	}
	return f
}

func fitPool(s *Site, kind string, takeMax bool) Fitted {
	in, ok := s.image(kind)
	if !ok {
		return Fitted{}
	}
	c := tensor.Pool{N: 1, C: in[0], H: in[1], W: in[2]}
	c.KH, c.KW = s.pair("size")
	c.StrideH, c.StrideW = s.pair("stride")
	c.PadH, c.PadW = s.pair("padding")
	if c.StrideH == 0 {
		c.StrideH = c.KH
	}
	if c.StrideW == 0 {
		c.StrideW = c.KW
	}
	if c.PadH > c.KH/2 || c.PadW > c.KW/2 {
		s.Fail("padding", "the padding of %d x %d is too large; it can be at most half the window of %d x %d", c.PadH, c.PadW, c.KH, c.KW)
		return Fitted{}
	}
	c.Ceil = s.Bool("ceil_mode")
	if c.OutH() < 1 || c.OutW() < 1 {
		s.Fail("size", "a window of %d x %d does not fit into the image of %d x %d; use a smaller size, or downsample less in earlier layers", c.KH, c.KW, c.H, c.W)
		return Fitted{}
	}
	out := []int{c.C, c.OutH(), c.OutW()}
	if takeMax {
		return Fitted{Layer: pool{c: c, max: true}, Out: out, KeepInts: []int{shapes.Size(out)}}
	}
	return Fitted{Layer: pool{c: c, edgeFactors: meanEdgeFactors(c, s.Bool("count_include_pad"))}, Out: out}
}

// meanEdgeFactors returns the factors that correct average pooling for partial windows, or nil if all windows are full.
// The second argument selects whether padded elements count towards the mean. Elements beyond the padding never count.
func meanEdgeFactors(c tensor.Pool, padding bool) []float32 {
	counted := func(i, kernel, stride, pad, in int) int {
		from, end := i*stride-pad, in
		if padding {
			end += pad
		} else {
			from = max(from, 0)
		}
		return min(i*stride-pad+kernel, end) - from
	}
	edgeFactors, full := make([]float32, c.OutH()*c.OutW()), true
	for i := range edgeFactors {
		n := counted(i/c.OutW(), c.KH, c.StrideH, c.PadH, c.H) * counted(i%c.OutW(), c.KW, c.StrideW, c.PadW, c.W)
		edgeFactors[i], full = float32(c.KH*c.KW)/float32(n), full && n == c.KH*c.KW
	}
	if full {
		return nil
	}
	return edgeFactors
}

func (l pool) ChannelsLast() Layer {
	l.c.Last = true
	if l.edgeFactors != nil {
		planar := l.edgeFactors
		l.edgeFactors = make([]float32, len(planar)*l.c.C)
		for i := range l.edgeFactors {
			l.edgeFactors[i] = planar[i/l.c.C]
		}
	}
	return l
}

func (l pool) Forward(p *Pass) {
	c := l.c
	c.N = p.Rows()
	if l.max {
		p.Engine().MaxPoolForward(p.Y(), p.KeepInts(0), p.X(0), c)
	} else {
		p.Engine().AvgPoolForward(p.Y(), p.X(0), c)
		l.scale(p, p.Y())
	}
}

// scale multiplies the output or its gradient by edgeFactors, which corrects the means of partial windows.
func (l pool) scale(p *Pass, y []float32) {
	for n := len(l.edgeFactors); n > 0 && len(y) > 0; y = y[n:] {
		p.Engine().Mul(y[:n], y[:n], l.edgeFactors)
	}
}

func (l pool) Backward(p *Pass) {
	dx := p.DX(0)
	if dx == nil {
		return
	}
	c := l.c
	c.N = p.Rows()
	if l.max {
		p.Engine().MaxPoolBackward(dx, p.DY(), p.KeepInts(0), c)
	} else {
		l.scale(p, p.DY())
		p.Engine().AvgPoolBackward(dx, p.DY(), c)
	}
}
