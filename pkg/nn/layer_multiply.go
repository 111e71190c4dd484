package nn

import (
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// multiply computes y = x0 * x1, element by element. One input, the factor, may have
// adjacent axes of length 1, along which it is repeated:
//
//	whole, y  (B, outer, times, inner)      factor  (B, outer, 1, inner)
type multiply struct {
	factor              int // the input that is repeated
	outer, times, inner int
}

func multiplyKind() LayerKind {
	return LayerKind{
		Entry: Entry{Name: "multiply", Class: classLayer, Shapes: "(…), (…) -> (…)",
			Summary: "the product of two inputs, element by element: from: [a, b]; axes of length 1 are repeated, so (c, 1, 1) scales the channels of (c, h, w)"},
		Fit: fitMultiply,
	}
}

func fitMultiply(s *Site) Fitted {
	if len(s.In) != 2 {
		s.Fail("from", "multiply needs two inputs: from: [a, b]")
		return Fitted{}
	}
	if !s.floats("multiply") {
		return Fitted{}
	}
	for _, factor := range []int{1, 0} {
		whole := s.In[1-factor].Shape
		if l, ok := repeated(whole, s.In[factor].Shape); ok {
			l.factor = factor
			f := Fitted{Layer: l, Out: whole}
			if l.times > 1 && l.inner == 1 {
				f.Scratch = 2 * l.outer // a zero and an unused sum for every element of the factor
			}
			return f
		}
	}
	s.Fail("from", "multiply needs two inputs of the same shape, or one that differs only by adjacent axes of length 1; they are %s and %s",
		shapeString(s.In[0].Shape), shapeString(s.In[1].Shape))
	return Fitted{}
}

// repeated finds the axes along which factor is repeated to get the shape of whole. ok is
// false if there are none.
func repeated(whole, factor []int) (l multiply, ok bool) {
	if len(whole) != len(factor) {
		return l, false
	}
	from, to := 0, len(whole)
	for from < to && whole[from] == factor[from] {
		from++
	}
	for to > from && whole[to-1] == factor[to-1] {
		to--
	}
	l = multiply{outer: size(whole[:from]), times: size(whole[from:to]), inner: size(whole[to:])}
	return l, !slices.ContainsFunc(factor[from:to], func(d int) bool { return d != 1 })
}

func (l multiply) Forward(p *Pass) { l.spread(p, p.Y(), p.X(1-l.factor), p.X(l.factor)) }

// spread sets y to x times the repeated factor.
func (l multiply) spread(p *Pass, y, x, factor []float32) {
	switch {
	case l.times == 1:
		p.Engine().Mul(y, x, factor)
	case l.inner == 1:
		zeros := p.Scratch()[:len(factor)]
		clear(zeros)
		p.Engine().ChannelAffine(y, x, factor, zeros, tensor.Channels{Rows: 1, Count: len(factor), Plane: l.times})
	default:
		for i := range len(x) / l.inner {
			row := i * l.inner
			p.Engine().Mul(y[row:][:l.inner], x[row:][:l.inner], factor[i/l.times*l.inner:][:l.inner])
		}
	}
}

func (l multiply) Backward(p *Pass) {
	if dx := p.DX(1 - l.factor); dx != nil {
		l.spread(p, dx, p.DY(), p.X(l.factor))
	}
	if dx := p.DX(l.factor); dx != nil {
		l.gather(p, dx, p.DY(), p.X(1-l.factor))
	}
}

// gather sets df to the gradient with respect to the factor: the sum of dy*x over all
// repetitions.
func (l multiply) gather(p *Pass, df, dy, x []float32) {
	switch {
	case l.times == 1:
		p.Engine().Mul(df, dy, x)
	case l.inner == 1:
		sums, zeros := p.Scratch()[:len(df)], p.Scratch()[len(df):]
		clear(zeros)
		p.Engine().PlaneDots(sums, df, dy, x, zeros, l.times, 1)
	default:
		clear(df)
		for i := range len(x) / l.inner {
			to, row := df[i/l.times*l.inner:][:l.inner], i*l.inner
			for j := range to {
				to[j] += float32(dy[row+j] * x[row+j])
			}
		}
	}
}

func (l multiply) recomputes(bool) bool { return l.times == 1 }
func (l multiply) recompute(p *Pass)    { l.Forward(p) }
