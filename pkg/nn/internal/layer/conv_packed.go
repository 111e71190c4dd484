package layer

import "github.com/lockstep-ml/lockstep/pkg/tensor"

// packedConv is conv1d for sequences of variable length, which have their positions first. It
// copies the window of every position into a row (im2col), with zeros beyond the ends of its record:
//
//	x, dx  (positions, In)      windows  (positions, In, Kernel)
//	y, dy  (positions, Out)     w, dw    (Out, In/Groups, Kernel)      b, db  (Out)
//
// The kernels of Conv need images of one width. To line short texts up in such images, with gaps
// between them and between lanes, costs more than these copies.
type packedConv struct {
	extent
	in, out, kernel, dilation, groups int
	bias                              bool
}

// fitPackedConv turns the fitted convolution c into one over packed sequences.
func (s *Site) fitPackedConv(c tensor.Conv, f Fitted) Fitted {
	if c.StrideW != 1 || 2*c.PadW != c.DilW*(c.KW-1) {
		s.Fail("", "conv1d must keep a variable length; set same: true, with an odd kernel and stride 1")
	}
	windows := c.W * c.InC * c.KW
	f.Layer = packedConv{extent: extent{steps: c.W}, in: c.InC, out: c.OutC, kernel: c.KW, dilation: c.DilW, groups: c.Groups, bias: s.Bool("bias")}
	f.Out, f.Keep, f.Scratch, f.Sequence = []int{c.W, c.OutC}, []int{windows}, windows, KeepsLength
	return f
}

// eachTap calls f for every element of a kernel that lies inside its record, with the index of its
// first channel in the windows and in x.
func (l packedConv) eachTap(p *Pass, f func(window, x int)) {
	for r := range p.Rows() {
		start, n := l.span(p, r)
		for i := range n {
			for k := range l.kernel {
				if at := i + k*l.dilation - l.dilation*(l.kernel-1)/2; at >= 0 && at < n {
					f((start+i)*l.in*l.kernel+k, (start+at)*l.in)
				}
			}
		}
	}
}

// grouped returns the product of windows and filters in groups, for which Gemm has no form: a
// convolution of images with one pixel.
func (l packedConv) grouped(p *Pass) tensor.Conv {
	return tensor.Conv{N: l.positions(p), InC: l.in * l.kernel, H: 1, W: 1, OutC: l.out, KH: 1, KW: 1, Groups: l.groups}
}

func (l packedConv) Forward(p *Pass) {
	g := tensor.Gemm{M: l.positions(p), N: l.out, K: l.in * l.kernel, TransB: true}
	windows, x := p.Keep(0)[:g.M*g.K], p.X(0)
	clear(windows)
	l.eachTap(p, func(to, from int) {
		for c, v := range x[from:][:l.in] {
			windows[to+c*l.kernel] = v
		}
	})
	if l.bias {
		g.Bias = p.Param(1)
	}
	if l.groups > 1 {
		p.Engine().ConvForward(p.Y(), windows, p.Param(0), g.Bias, l.grouped(p), tensor.ActNone)
		return
	}
	p.Engine().Gemm(p.Y(), windows, p.Param(0), g)
}

func (l packedConv) Backward(p *Pass) {
	eng, dy, width := p.Engine(), p.DY(), l.in*l.kernel
	if l.bias {
		eng.ColSumLanes(p.Grad(1), dy, l.out, p.LanePositions())
	}
	if l.groups > 1 {
		eng.ConvBackwardWeightLanes(p.Grad(0), p.Keep(0), dy, l.grouped(p), p.LanePositions())
	} else {
		eng.GemmLanes(p.Grad(0), dy, p.Keep(0), l.out, width, p.LanePositions())
	}
	dx, dwindows := p.DX(0), p.Scratch()
	if dx == nil {
		return
	}
	if l.groups > 1 {
		eng.ConvBackwardInput(dwindows, dy, p.Param(0), l.grouped(p))
	} else {
		eng.Gemm(dwindows, dy, p.Param(0), tensor.Gemm{M: l.positions(p), N: width, K: l.out})
	}
	clear(dx)
	l.eachTap(p, func(from, to int) {
		for c := range l.in {
			dx[to+c] += dwindows[from+c*l.kernel]
		}
	})
}

func (packedConv) KeepsDY() bool { return true }
