package nn

import (
	"github.com/lockstep-ml/lockstep/internal/base/shapes"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// conv computes a two-dimensional convolution (cross-correlation):
//
//	x, dx  (B, InC, H, W)       w, dw  (OutC, InC/Groups, KH, KW)
//	y, dy  (B, OutC, OH, OW)    b, db  (OutC)
type conv struct {
	c    tensor.Conv // each pass sets N
	bias bool
	act  activation
	// text is the extent of a padded sequence, whose padding is read as zeros.
	text extent
}

func conv2dKind() LayerKind {
	return LayerKind{
		Entry: Entry{Name: "conv2d", Class: classLayer, Shapes: "(c, h, w) -> (filters, h', w') with h' = (h + 2 padding - dilation (kernel-1) - 1)/stride + 1",
			Summary: "2-D convolution of an image (channels, height, width)",
			Fields: []Field{
				integer("filters", 0, "number of output channels").required().min(1).max(1 << 20).short(),
				integers("kernel", 3, "height and width of the filters").min(1).max(1 << 12),
				integers("stride", 1, "step of the filter").min(1).max(1 << 12),
				integers("padding", 0, "zeros around the image").min(0).max(1 << 12),
				boolean("same", false, "chooses the padding that keeps height and width at stride 1"),
				integers("dilation", 1, "spacing between the elements of a kernel").min(1).max(1 << 12),
				integer("groups", 1, "number of independent groups that the channels are split into").min(1),
				boolean("bias", true, "adds a trained bias to each channel"),
				initField("uniform_fan_in"),
			}},
		Fit: fitConv2d,
	}
}

func conv1dKind() LayerKind {
	return LayerKind{
		Entry: Entry{Name: "conv1d", Class: classLayer, Shapes: "(c, n) -> (filters, n') with n' = (n + 2 padding - dilation (kernel-1) - 1)/stride + 1",
			Summary: "1-D convolution along a sequence (channels, length), whose padding it reads as zeros; transpose (positions, features) first. A variable length needs same: true, and is convolved along its positions even without transpose",
			Fields: []Field{
				integer("filters", 0, "number of output channels").required().min(1).max(1 << 20).short(),
				integer("kernel", 3, "length of the filters").min(1).max(1 << 12),
				integer("stride", 1, "step of the filter").min(1).max(1 << 12),
				integer("padding", 0, "zeros at both ends").min(0).max(1 << 12),
				boolean("same", false, "chooses the padding that keeps the length at stride 1"),
				integer("dilation", 1, "spacing between the elements of a kernel").min(1).max(1 << 12),
				integer("groups", 1, "number of independent groups that the channels are split into").min(1),
				boolean("bias", true, "adds a trained bias to each channel"),
				initField("uniform_fan_in"),
			}},
		Fit: fitConv1d,
	}
}

// fitConv1d fits a convolution over images of height 1.
func fitConv1d(s *Site) Fitted {
	in, ok := s.one("conv1d")
	if !ok {
		return Fitted{}
	}
	if len(in) != 2 {
		s.Fail("", "conv1d works on (channels, length), but its input is %s", shapes.String(in))
		return Fitted{}
	}
	if s.variable() {
		in = []int{in[1], in[0]}
	}
	c := tensor.Conv{N: 1, InC: in[0], H: 1, W: in[1], OutC: s.Int("filters"), Groups: s.Int("groups"),
		KH: 1, KW: s.Int("kernel"), StrideH: 1, StrideW: s.Int("stride"), PadW: s.Int("padding"), DilH: 1, DilW: s.Int("dilation")}
	if s.Bool("same") && !s.same(&c) {
		return Fitted{}
	}
	f := s.fitConv(c)
	if f.Layer == nil {
		return f
	}
	f.Out = []int{f.Out[0], f.Out[2]}
	f.Params[0].Shape = []int{c.OutC, c.InC / c.Groups, c.KW}
	if s.variable() {
		return s.fitPackedConv(c, f)
	}
	if text := s.extent(1); text.lengths != nil {
		f.Layer, f.Keep, f.Padding = conv{c: c, bias: s.Bool("bias"), text: text}, []int{shapes.Size(in)}, convolvedPadding(c, text.lengths)
	}
	return f
}

// convolvedPadding returns the padding behind a convolution: each sequence has the outputs that it
// would have alone. One that is shorter than the kernel is filled with zeros and has one.
func convolvedPadding(c tensor.Conv, lengths []int) *Padding {
	out := &Padding{Axis: 1, Lengths: make([]int, len(lengths))}
	for i, n := range lengths {
		if n > 0 {
			out.Lengths[i] = max(n+2*c.PadW-c.DilW*(c.KW-1)-1, 0)/c.StrideW + 1
		}
	}
	return out
}

func fitConv2d(s *Site) Fitted {
	in, ok := s.image("conv2d")
	if !ok {
		return Fitted{}
	}
	c := tensor.Conv{N: 1, InC: in[0], H: in[1], W: in[2], OutC: s.Int("filters"), Groups: s.Int("groups")}
	c.KH, c.KW = s.pair("kernel")
	c.StrideH, c.StrideW = s.pair("stride")
	c.PadH, c.PadW = s.pair("padding")
	c.DilH, c.DilW = s.pair("dilation")
	if s.Bool("same") && !s.same(&c) {
		return Fitted{}
	}
	return s.fitConv(c)
}

// same chooses the padding that keeps the size.
func (s *Site) same(c *tensor.Conv) bool {
	if c.KH%2 == 0 || c.KW%2 == 0 {
		s.Fail("same", "needs a kernel of odd size, not %d x %d", c.KH, c.KW)
		return false
	}
	c.PadH, c.PadW = c.DilH*(c.KH-1)/2, c.DilW*(c.KW-1)/2
	return true
}

// fitConv checks the groups and the size of the filter.
func (s *Site) fitConv(c tensor.Conv) Fitted {
	if c.InC%c.Groups != 0 || c.OutC%c.Groups != 0 {
		s.Fail("groups", "is %d; it must divide the %d input channels and the %d filters", c.Groups, c.InC, c.OutC)
		return Fitted{}
	}
	if c.H+2*c.PadH < c.DilH*(c.KH-1)+1 || c.W+2*c.PadW < c.DilW*(c.KW-1)+1 {
		s.Fail("kernel", "a filter of %d x %d does not fit into the image of %d x %d", c.KH, c.KW, c.H, c.W)
		return Fitted{}
	}
	taps := c.KH * c.KW
	w := Init{Kind: s.Text("init"), FanIn: c.InC / c.Groups * taps, FanOut: c.OutC / c.Groups * taps}
	l := conv{c: c, bias: s.Bool("bias")}
	params := []Param{{Name: "weight", Shape: []int{c.OutC, c.InC / c.Groups, c.KH, c.KW}, Init: w}}
	if l.bias {
		params = append(params, Param{Name: "bias", Shape: []int{c.OutC}, Init: biasInit(w)})
	}
	out := []int{c.OutC, c.OutH(), c.OutW()}
	return Fitted{Layer: l, Out: out, Params: params, MACs: shapes.Size(out) * w.FanIn}
}

func (l conv) fuse(a activation) Layer { l.act = a; return l }

func (l conv) keepsDY() bool { return l.act.act == tensor.ActNone }

func (l conv) at(p *Pass) tensor.Conv {
	c := l.c
	c.N = p.Rows()
	return c
}

// input returns x or, if it has padding, the copy in which that is zero.
func (l conv) input(p *Pass) []float32 {
	if l.text.lengths != nil {
		return p.Keep(0)
	}
	return p.X(0)
}

// clearPadding sets the padding in x, or in its gradient, to zero.
func (l conv) clearPadding(p *Pass, x []float32) {
	for r := 0; r < p.Rows() && l.text.lengths != nil; r++ {
		_, n := l.text.span(p, r)
		for c := range l.c.InC {
			clear(x[(r*l.c.InC+c)*l.c.W:][n:l.c.W])
		}
	}
}

func (l conv) Forward(p *Pass) {
	if l.text.lengths != nil {
		copy(l.input(p), p.X(0))
		l.clearPadding(p, l.input(p))
	}
	var bias []float32
	if l.bias {
		bias = p.Param(1)
	}
	p.Engine().ConvForward(p.Y(), l.input(p), p.Param(0), bias, l.at(p), l.act.act)
}

func (l conv) Backward(p *Pass) {
	dy, c := p.DY(), l.at(p)
	l.act.backwardInPlace(p, dy)
	if l.bias {
		p.Engine().ConvBiasLanes(p.Grad(1), dy, c, p.LaneRows(1))
	}
	if !p.postpone() {
		l.backwardWeights(p)
	}
	if dx := p.DX(0); dx != nil {
		p.Engine().ConvBackwardInput(dx, dy, p.Param(0), c)
		l.clearPadding(p, dx)
	}
}

func (l conv) backwardWeights(p *Pass) {
	p.Engine().ConvBackwardWeightLanes(p.Grad(0), l.input(p), p.DY(), l.at(p), p.LaneRows(1))
}

// relativeCost returns the cost of a multiply-add, compared with one of a dense layer.
func (l conv) relativeCost() float64 {
	switch c := l.c; {
	case c.Groups > 1 && c.Groups == c.InC: // depthwise: bound by memory
		return 4
	case c.KH == 3 && c.KW == 3 && c.StrideH == 1 && c.Groups == 1 && min(c.InC, c.OutC) >= 64 && c.W > 4: // Winograd's algorithm
		return 0.5
	}
	return 1.2
}
