package layer

import (
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// convTranspose is the transposed convolution. Its forward pass is the input gradient of the ordinary convolution c,
// and its backward pass applies c. The roles of input and output are therefore swapped. In terms of the sizes of c, the
// shapes are:
//
//	x, dx  (B, OutC, OH, OW)    w, dw  (OutC, InC/Groups, KH, KW)
//	y, dy  (B, InC, H, W)       b, db  (InC)
type convTranspose struct {
	c    tensor.Conv
	bias bool
}

func convTransposeKind() LayerKind {
	return LayerKind{
		Entry: schema.Entry{Name: "conv_transpose2d", Class: schema.ClassLayer, Shapes: "(c, h, w) -> (filters, h', w') with h' = (h-1) stride - 2 padding + dilation (kernel-1) + 1 + output_padding",
			Summary: "transposed 2-D convolution of an image (channels, height, width); enlarges it where conv2d would shrink it",
			Fields: []schema.Field{
				schema.Integer("filters", 0, "number of output channels").Needed().AtLeast(1).AtMost(1 << 20).Nameless(),
				schema.Integers("kernel", 4, "height and width of the filters").AtLeast(1).AtMost(1 << 12),
				schema.Integers("stride", 2, "factor by which the image grows").AtLeast(1).AtMost(1 << 12),
				schema.Integers("padding", 1, "the number of pixels to crop from each side of the output").AtLeast(0).AtMost(1 << 12),
				schema.Integers("output_padding", 0, "the number of rows and columns to add at the bottom and the right of the output. It must be less than the stride").AtLeast(0).AtMost(1 << 12),
				schema.Integers("dilation", 1, "spacing between the elements of a kernel").AtLeast(1).AtMost(1 << 12),
				schema.Integer("groups", 1, "number of independent groups that the channels are split into").AtLeast(1),
				schema.Boolean("bias", true, "adds a trained bias to each channel"),
				initField("uniform_fan_in"),
			}},
		Fit: fitConvTranspose,
	}
}

func fitConvTranspose(s *Site) Fitted {
	in, ok := s.image("conv_transpose2d")
	if !ok {
		return Fitted{}
	}
	c := tensor.Conv{N: 1, InC: s.Int("filters"), OutC: in[0], Groups: s.Int("groups")}
	c.KH, c.KW = s.pair("kernel")
	c.StrideH, c.StrideW = s.pair("stride")
	c.PadH, c.PadW = s.pair("padding")
	c.DilH, c.DilW = s.pair("dilation")
	addH, addW := s.pair("output_padding")
	c.H = (in[1]-1)*c.StrideH - 2*c.PadH + c.DilH*(c.KH-1) + 1 + addH
	c.W = (in[2]-1)*c.StrideW - 2*c.PadW + c.DilW*(c.KW-1) + 1 + addW
	switch {
	case c.InC%c.Groups != 0 || c.OutC%c.Groups != 0:
		s.Fail("groups", "%s", groupsFault(c.Groups, c.OutC, c.InC))
		return Fitted{}
	case addH >= c.StrideH || addW >= c.StrideW:
		s.Fail("output_padding", "the output padding of %d x %d is too large; it must be less than the stride of %d x %d", addH, addW, c.StrideH, c.StrideW)
		return Fitted{}
	case c.H < 1 || c.W < 1 || c.OutH() != in[1] || c.OutW() != in[2]:
		s.Fail("padding", "the padding crops away the whole output for an input image of %d x %d; reduce the padding", in[1], in[2])
		return Fitted{}
	}
	taps := c.KH * c.KW
	w := Init{Kind: s.Text("init"), FanIn: c.InC / c.Groups * taps, FanOut: c.OutC / c.Groups * taps}
	l := convTranspose{c: c, bias: s.Bool("bias")}
	params := []Param{{Name: "weight", Shape: []int{c.OutC, c.InC / c.Groups, c.KH, c.KW}, Init: w, matrices: c.Groups}}
	if l.bias {
		params = append(params, Param{Name: "bias", Shape: []int{c.InC}, Init: biasInit(w)})
	}
	return Fitted{Layer: l, Out: []int{c.InC, c.H, c.W}, Params: params, MACs: shapes.Size(in) * w.FanIn, Work: 2 * c.InC}
}

func (l convTranspose) Layouts(inLast, outLast bool) Layer {
	l.c.YLast, l.c.XLast = inLast, outLast
	return l
}

func (l convTranspose) Prefers() Preference { return Conv{c: l.c}.Prefers() }

func (l convTranspose) at(p *Pass) tensor.Conv {
	c := l.c
	c.N = p.Rows()
	return c
}

func (l convTranspose) Forward(p *Pass) {
	y := p.Y()
	p.Engine().ConvBackwardInput(y, p.X(0), p.Param(0), l.at(p))
	if !l.bias {
		return
	}
	ones, shift := p.Work()[:l.c.InC], p.Work()[l.c.InC:]
	for c, b := range p.Param(1) {
		ones[c], shift[c] = 1, -b
	}
	p.Engine().ChannelAffine(y, y, ones, shift, tensor.Channels{Rows: p.Rows(), Count: l.c.InC, Plane: l.c.H * l.c.W, Last: l.c.XLast})
}

func (l convTranspose) Backward(p *Pass) {
	dy, c := p.DY(), l.at(p)
	if l.bias {
		images := tensor.Conv{N: c.N, OutC: c.InC, H: c.H, W: c.W, KH: 1, KW: 1, InC: 1, YLast: c.XLast}
		p.Engine().ConvBiasLanes(p.Grad(1), dy, images, p.LaneRows(1))
	}
	if !p.postpone() {
		l.BackwardWeights(p)
	}
	if dx := p.DX(0); dx != nil {
		p.Engine().ConvForward(dx, dy, p.Param(0), nil, c, tensor.ActNone)
	}
}

func (l convTranspose) BackwardWeights(p *Pass) {
	p.Engine().ConvBackwardWeightLanes(p.Grad(0), p.DY(), p.X(0), l.at(p), p.LaneRows(1))
}
