package layer

import (
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Conv computes a two-dimensional convolution (cross-correlation):
//
//	x, dx  (B, InC, H, W)       w, dw  (OutC, InC/Groups, KH, KW)
//	y, dy  (B, OutC, OH, OW)    b, db  (OutC)
type Conv struct {
	c    tensor.Conv // c is the geometry of the convolution. Each pass sets the batch size N.
	bias bool
	act  Activation
	taps bool // taps means that int8 products, if there are any, are computed tap by tap.
}

func conv2dKind() LayerKind {
	return LayerKind{
		Entry: schema.Entry{Name: "conv2d", Class: schema.ClassLayer, Shapes: "(c, h, w) -> (filters, h', w') with h' = (h + 2 padding - dilation (kernel-1) - 1)/stride + 1",
			Summary: "2-D convolution of an image (channels, height, width)",
			Fields: []schema.Field{
				schema.Integer("filters", 0, "number of output channels").Needed().AtLeast(1).AtMost(1 << 20).Nameless(),
				schema.Integers("kernel", 3, "height and width of the filters").AtLeast(1).AtMost(1 << 12),
				schema.Integers("stride", 1, "the distance by which the filter moves between outputs").AtLeast(1).AtMost(1 << 12),
				schema.Integers("padding", 0, "the zero padding on each side of the image").AtLeast(0).AtMost(1 << 12),
				schema.Boolean("same", false, "chooses the padding that keeps height and width at stride 1"),
				schema.Integers("dilation", 1, "spacing between the elements of a kernel").AtLeast(1).AtMost(1 << 12),
				schema.Integer("groups", 1, "number of independent groups that the channels are split into").AtLeast(1),
				schema.Boolean("bias", true, "adds a trained bias to each channel"),
				initField("uniform_fan_in"),
			}},
		Fit: fitConv2d,
	}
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
	f := s.fitConv(c)
	if f.Layer == nil || s.at.Int8Taps && !c.SuitsTaps() || !s.at.Int8Taps && !c.SuitsInt8() {
		return f
	}

	f.Params[0].filters, f.Params[0].rows = true, c.OutH()*c.OutW()
	if s.at.Int8Taps {
		l := f.Layer.(Conv)
		l.taps = true
		f.Layer, f.Params[0].taps = l, &c
	}
	return f
}

// same applies "same" padding to the convolution c, so that at stride 1 the output has the height and width of the
// input. It fails for a kernel of even size.
func (s *Site) same(c *tensor.Conv) bool {
	if c.KH%2 == 0 || c.KW%2 == 0 {
		s.Fail("same", "same: true needs a kernel of odd size, but the kernel is %d x %d; change the kernel, or set padding instead", c.KH, c.KW)
		return false
	}
	c.PadH, c.PadW = c.DilH*(c.KH-1)/2, c.DilW*(c.KW-1)/2
	return true
}

// fitConv checks that the groups divide the channels and that the kernel fits into the padded image. It then returns
// the convolution layer with its parameters.
func (s *Site) fitConv(c tensor.Conv) Fitted {
	if c.InC%c.Groups != 0 || c.OutC%c.Groups != 0 {
		s.Fail("groups", "%s", groupsFault(c.Groups, c.InC, c.OutC))
		return Fitted{}
	}
	if c.H+2*c.PadH < c.DilH*(c.KH-1)+1 || c.W+2*c.PadW < c.DilW*(c.KW-1)+1 {
		s.Fail("kernel", "a filter of %d x %d does not fit into the image of %d x %d; use a smaller kernel or dilation, or add padding", c.KH, c.KW, c.H, c.W)
		return Fitted{}
	}
	taps := c.KH * c.KW
	w := Init{Kind: s.Text("init"), FanIn: c.InC / c.Groups * taps, FanOut: c.OutC / c.Groups * taps}
	l := Conv{c: c, bias: s.Bool("bias")}
	params := []Param{{Name: "weight", Shape: []int{c.OutC, c.InC / c.Groups, c.KH, c.KW}, Init: w, matrices: c.Groups}}
	if l.bias {
		params = append(params, Param{Name: "bias", Shape: []int{c.OutC}, Init: biasInit(w)})
	}
	out := []int{c.OutC, c.OutH(), c.OutW()}
	return Fitted{Layer: l, Out: out, Params: params, MACs: shapes.Size(out) * w.FanIn}
}

// Fuse implements Fuser.
func (l Conv) Fuse(a Activation) Layer { l.act = a; return l }

// Layouts implements Converter.
func (l Conv) Layouts(inLast, outLast bool) Layer { l.c.XLast, l.c.YLast = inLast, outLast; return l }

// Prefers implements Converter. It returns the memory layout, channels-first or channels-last, in which the convolution
// is fastest.
func (l Conv) Prefers() Preference {
	switch c := l.c; {
	// A depthwise convolution is fastest in channels-last layout if it has enough channels to fill SIMD vectors.
	case c.Groups >= 16 && c.InC == c.Groups && c.OutC == c.Groups && c.H > 1:
		return PrefersLast
	// A 1x1 convolution works in either layout, unless it has a stride. The strided kernel needs channels-first data.
	case c.KH*c.KW == 1 && c.Groups == 1 && c.StrideH*c.StrideW == 1:
		return PrefersSame
	}
	return PrefersPlanes
}

// KeepsDY implements Keeper. Backward leaves the output gradient unchanged unless the layer has a fused activation.
func (l Conv) KeepsDY() bool { return l.act.Act == tensor.ActNone }

func (l Conv) at(p *Pass) tensor.Conv {
	c := l.c
	c.N = p.Rows()
	return c
}

// filters returns the layer's weights in the precision of this pass.
func (l Conv) filters(p *Pass) tensor.Weights {
	w := p.weights(0)
	// A lane always has enough pixels for a mixed gradient. Frozen filters in int8 are stored packed, if they have taps.
	w.Taps, w.MixedGradient = l.taps, p.v.Mixed
	w.Mixed = w.Mixed || l.taps && w.Packed != nil && !p.v.Unquantized
	return w
}

// Forward implements Layer.
func (l Conv) Forward(p *Pass) {
	var bias []float32
	if l.bias {
		bias = p.Param(1)
	}
	w := l.filters(p)
	p.Engine().Convolve(p.Y(), p.X(0), &w, bias, l.at(p), l.act.Act)
}

// Backward implements Layer.
func (l Conv) Backward(p *Pass) {
	dy, c := p.DY(), l.at(p)
	l.act.backwardInPlace(p, dy)
	if l.bias {
		p.Engine().ConvBiasLanes(p.Grad(1), dy, c, p.LaneRows(1))
	}
	if !p.postpone() {
		l.BackwardWeights(p)
	}
	if dx := p.DX(0); dx != nil {
		w := l.filters(p)
		p.Engine().ConvolveBack(dx, dy, &w, c, p.adds(0))
	}
}

// AddsIn implements PassAdder. It saves a pass over the gradient wherever a residual connection begins.
func (l Conv) AddsIn(p *Pass) bool {
	w := l.filters(p)
	return w.AddsBack(l.c)
}

// BackwardWeights implements Postponer. It computes the weight gradient, which may happen later than the rest of the
// backward pass.
func (l Conv) BackwardWeights(p *Pass) {
	w := l.filters(p)
	p.Engine().ConvolveLanes(p.Grad(0), p.X(0), p.DY(), &w, l.at(p), p.LaneRows(1))
}

// RelativeCost returns the cost of a multiply-add, compared with one of a dense layer.
func (l Conv) RelativeCost() float64 {
	switch c := l.c; {
	case c.Groups > 1 && c.Groups == c.InC: // A depthwise convolution is memory-bound.
		return 4
	case l.winograd():
		return 0.5
	}
	return 1.2
}

// winograd reports whether the convolution is likely to use Winograd's algorithm in float32, which needs fewer
// multiplications. It serves only for estimates.
func (l Conv) winograd() bool {
	c := l.c
	return c.KH == 3 && c.KW == 3 && c.StrideH == 1 && c.Groups == 1 && min(c.InC, c.OutC) >= 32 && c.InC*c.OutC >= 64*64 && c.W > 4
}

// FasterInFloat32 reports whether the convolution is clearly faster in float32 than in int8, on CPUs without int8
// instructions. That is the case for Winograd's algorithm on images that fill many of its tiles.
func (l Conv) FasterInFloat32() bool { return l.winograd() && l.c.H*l.c.W >= 16*16 }
