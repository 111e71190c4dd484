package main

import "github.com/lockstep-ml/lockstep/pkg/nn"

// prelu is the parametric ReLU. It keeps positive inputs, and multiplies negative ones by a trained slope for each
// channel:
//
//	y = max(x, 0) + slope[c]*min(x, 0)        (He et al. 2015)
//
// The input, the output and their gradients have the shape (batch, channels, plane), where plane is the number of
// elements per channel. slope has the shape (channels).
type prelu struct{ channels, plane int }

func preluKind() nn.LayerKind {
	return nn.LayerKind{
		Entry: nn.Entry{Name: "prelu", Class: "activation", Summary: "max(x, 0) + slope*min(x, 0), with a trained slope for each channel"},
		Fit:   fitPReLU,
	}
}

// fitPReLU checks that the layer has a single numeric input, and declares its output shape, parameter and scratch
// memory.
func fitPReLU(s *nn.Site) nn.Fitted {
	if len(s.In) != 1 || s.In[0].Tokens > 0 || len(s.In[0].Shape) == 0 {
		s.Fail("", "prelu needs a single input of numbers with channels")
		return nn.Fitted{}
	}
	in := s.In[0].Shape
	l := prelu{channels: in[0], plane: 1}
	for _, d := range in[1:] {
		l.plane *= d
	}
	return nn.Fitted{
		Layer: l, Out: in,
		Params:    []nn.Param{{Name: "slope", Shape: in[:1], Init: nn.Init{Kind: "zeros"}}},
		KeepLanes: []int{l.channels}, // Each lane (slice of the batch) needs a buffer for the gradient of the slopes.
	}
}

// Forward is elementwise, so it can ignore how the batch is divided into lanes.
func (l prelu) Forward(p *nn.Pass) {
	x, y, slope := p.X(0), p.Y(), p.Param(0)
	for i, v := range x {
		y[i] = v
		if v < 0 {
			y[i] = v * slope[i/l.plane%l.channels]
		}
	}
}

// Backward computes the gradient of the slopes separately for each lane (slice of the batch). A lane's sum must not
// depend on which other lanes the same worker computes. The conversions to float32 keep the compiler from using fused
// multiply-adds, which would make the results differ between CPUs.
func (l prelu) Backward(p *nn.Pass) {
	x, dy, dx, slope := p.X(0), p.DY(), p.DX(0), p.Param(0)
	row := l.channels * l.plane
	for lane := range p.LaneCount() {
		from, to := p.Lane(lane)
		dslope := p.KeepLane(0, lane)
		clear(dslope)
		for i := from * row; i < to*row; i++ {
			if x[i] < 0 {
				dslope[i/l.plane%l.channels] += float32(x[i] * dy[i])
			}
		}
		p.Engine().AddLane(p.Grad(0), lane, dslope)
	}
	for i := range dx { // dx is nil if the input needs no gradient.
		dx[i] = dy[i]
		if x[i] < 0 {
			dx[i] = dy[i] * slope[i/l.plane%l.channels]
		}
	}
}
