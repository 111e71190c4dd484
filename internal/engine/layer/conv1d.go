package layer

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Conv1d computes a one-dimensional convolution (cross-correlation):
//
//	x, dx  (B, InC, W)       w, dw  (OutC, InC/Groups, KW)
//	y, dy  (B, OutC, OW)     b, db  (OutC)
//
// Sequences of variable length are first rearranged into tiles of fixed width. See conv1d_tiles.go.
type Conv1d struct {
	c    tensor.Conv // c describes the operation as a 2-D convolution of images of height 1. Each pass sets the batch size N.
	bias bool
	act  Activation
}

func conv1dKind() LayerKind {
	return LayerKind{
		Entry: schema.Entry{Name: "conv1d", Class: schema.ClassLayer, Shapes: "(c, n) -> (filters, n') with n' = (n + 2 padding - dilation (kernel-1) - 1)/stride + 1",
			Summary: "1-D convolution over a sequence of shape (channels, length). Put `transpose` before it if your sequence has the shape " +
				"(positions, features), although a variable-length sequence is convolved along its positions either way. Padding is read as zeros, and a text " +
				"that is shorter than the kernel gives one output",
			Fields: []schema.Field{
				schema.Integer("filters", 0, "number of output channels").Needed().AtLeast(1).AtMost(1 << 20).Nameless(),
				schema.Integer("kernel", 3, "length of the filters").AtLeast(1).AtMost(1 << 12),
				schema.Integer("stride", 1, "the distance by which the filter moves between outputs").AtLeast(1).AtMost(1 << 12),
				schema.Integer("padding", 0, "the zero padding at each end of the sequence").AtLeast(0).AtMost(1 << 12),
				schema.Boolean("same", false, "chooses the padding that keeps the length at stride 1"),
				schema.Boolean("causal", false, "pads only the start of the sequence, with dilation * (kernel-1) zeros, so that no output depends on a later position"),
				schema.Integer("dilation", 1, "spacing between the elements of a kernel").AtLeast(1).AtMost(1 << 12),
				schema.Integer("groups", 1, "number of independent groups that the channels are split into").AtLeast(1),
				schema.Boolean("bias", true, "adds a trained bias to each channel"),
				initField("uniform_fan_in"),
			}},
		Fit: fitConv1d,
	}
}

// window is the geometry of a 1-D convolution. It determines which input positions each output reads.
type window struct {
	kernel, stride, dilation int
	before, after            int // before and after are the numbers of zeros that pad the start and the end of the sequence.
}

func (s *Site) window() window {
	w := window{kernel: s.Int("kernel"), stride: s.Int("stride"), dilation: s.Int("dilation"), before: s.Int("padding"), after: s.Int("padding")}
	switch {
	case s.Bool("causal"):
		w.before = w.reach() - 1
	case s.Bool("same"):
		w.before, w.after = w.reach()/2, w.reach()/2
	}
	return w
}

// reach returns the number of input positions that the dilated kernel spans.
func (w window) reach() int { return w.dilation*(w.kernel-1) + 1 }

// length returns the output length for an input of n positions. A sequence that is shorter than the kernel is padded
// with zeros and has one output. An empty sequence has no output.
func (w window) length(n int) int {
	if n == 0 {
		return 0
	}
	return max(n+w.before+w.after-w.reach(), 0)/w.stride + 1
}

// lengths returns the output length for each of the given input lengths.
func (w window) lengths(of []int) []int {
	out := make([]int, len(of))
	for i, n := range of {
		out[i] = w.length(n)
	}
	return out
}

// fitConv1d sets up a conv1d layer as a 2-D convolution of images of height 1.
func fitConv1d(s *Site) Fitted {
	in, ok := s.one("conv1d")
	switch {
	case !ok:
		return Fitted{}
	case len(in) != 2:
		s.Fail("", "conv1d works on (channels, length), but its input has shape %s", shapes.String(in))
		return Fitted{}
	case s.Bool("causal") && (s.Bool("same") || s.Int("padding") > 0):
		s.Fail("causal", "a causal convolution chooses its own padding; remove the fields same and padding")
		return Fitted{}
	}
	w := s.window()
	// Pad the maximum length if necessary, because even the longest sequence may be shorter than the kernel.
	if s.variable() {
		in = []int{in[1], max(in[0], w.reach()-w.before-w.after)}
	}
	// The kernels pad both ends equally, so the extra zeros of a causal convolution are prepended to the input instead.
	ahead := w.before - w.after
	c := tensor.Conv{N: 1, InC: in[0], H: 1, W: ahead + in[1], OutC: s.Int("filters"), Groups: s.Int("groups"),
		KH: 1, KW: w.kernel, StrideH: 1, StrideW: w.stride, PadW: w.after, DilH: 1, DilW: w.dilation}
	if !s.windowFits(w, in[1]) {
		return Fitted{}
	}
	f := s.fitConv(c)
	if f.Layer == nil {
		return f
	}
	f.Layer, f.Out = Conv1d{c: c, bias: s.Bool("bias")}, []int{c.OutC, c.OutW()}
	f.Params[0].Shape = []int{c.OutC, c.InC / c.Groups, c.KW}
	switch {
	case s.variable():
		return fitTiles(w, c, s.Bool("bias"), f)
	case ahead > 0:
		return adapter{x: staging{size: c.InC * c.W, move: delay{ahead, in[1]}.move}}.wrap(f)
	}
	return f
}

// windowFits reports whether the convolution window is valid for a sequence of n positions. If not, it records an
// error.
func (s *Site) windowFits(w window, n int) bool {
	text, in := s.at.Input, s.In[0]
	switch {
	case s.Bool("same") && w.kernel%2 == 0:
		s.Fail("same", "same: true needs a kernel of odd size, but the kernel is %d; change the kernel, or use causal: true, which keeps the length with any kernel", w.kernel)
	case n+w.before+w.after < w.reach():
		s.Fail("kernel", "a filter that spans %d positions does not fit into a sequence of %d positions; use a smaller kernel, or add padding", w.reach(), n)
	default:
		if s.Bool("causal") && !s.variable() && in.Padding == nil && text.Tokens > 0 && slices.Equal(text.Shape, in.Shape[:1]) && n != in.Shape[0] {
			s.warn("this causal conv1d can see later tokens, because it treats the positions of the text as channels. Put a transpose " +
				"layer before and after it")
		}
		return true
	}
	return false
}

// delay shifts a sequence of n positions to the right by prepending zeros to every channel. Causal convolutions use it
// for their left padding.
type delay struct{ zeros, n int }

func (d delay) move(_ *Pass, inner, x []float32, back bool) {
	for ; len(x) > 0; inner, x = inner[d.zeros+d.n:], x[d.n:] {
		if back {
			copy(x[:d.n], inner[d.zeros:])
		} else {
			clear(inner[:d.zeros])
			copy(inner[d.zeros:], x[:d.n])
		}
	}
}

// Fuse implements Fuser.
func (l Conv1d) Fuse(a Activation) Layer { l.act = a; return l }

// KeepsDY implements Keeper. Backward leaves the output gradient unchanged unless the layer has a fused activation.
func (l Conv1d) KeepsDY() bool { return l.act.Act == tensor.ActNone }

func (l Conv1d) at(p *Pass) tensor.Conv {
	c := l.c
	c.N = p.Rows()
	return c
}

// Forward implements Layer.
func (l Conv1d) Forward(p *Pass) {
	var bias []float32
	if l.bias {
		bias = p.Param(1)
	}
	p.Engine().ConvForward(p.Y(), p.X(0), p.Param(0), bias, l.at(p), l.act.Act)
}

// Backward implements Layer.
func (l Conv1d) Backward(p *Pass) {
	dy, c := p.DY(), l.at(p)
	l.act.backwardInPlace(p, dy)
	if l.bias {
		p.Engine().ConvBiasLanes(p.Grad(1), dy, c, p.LaneRows(1))
	}
	if !p.postpone() {
		l.BackwardWeights(p)
	}
	if dx := p.DX(0); dx != nil {
		p.Engine().ConvBackwardInput(dx, dy, p.Param(0), c)
	}
}

// BackwardWeights implements Postponer. It computes the weight gradient, which may happen later than the rest of the
// backward pass.
func (l Conv1d) BackwardWeights(p *Pass) {
	p.Engine().ConvBackwardWeightLanes(p.Grad(0), p.X(0), p.DY(), l.at(p), p.LaneRows(1))
}

// RelativeCost returns the cost of a multiply-add, compared with one of a dense layer.
func (l Conv1d) RelativeCost() float64 { return Conv{c: l.c}.RelativeCost() }
