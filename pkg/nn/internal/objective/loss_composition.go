package objective

import (
	"github.com/lockstep-ml/lockstep/internal/autodiff"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/layer"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/record"
)

// composedLoss is a loss that is made of primitive operations, which give it its gradient.
type composedLoss struct {
	// program reads the output and the target of a row, and with mixup the other class and the share
	// of the first. It returns the sum of the row's terms.
	program     *autodiff.Program
	rows, count int
	x, Y        int  // elements per row of the output and of the target
	class       bool // the target is a class, which the program reads as a number
	partial     bool // the formula may be undefined for the placeholders of rows without weight
	labels      bool // the target consists of independent probabilities
}

// lossFunc returns the terms of the loss of a row, in any shape, from its output x and its target y.
type lossFunc func(x, y autodiff.Value) autodiff.Value

// compose returns the loss f for rows whose output and target have the shapes x and y. Numbers that
// are missing in the target add nothing.
func (s *LossSite) compose(x, y []int, f lossFunc) composedLoss {
	g := autodiff.NewGraph()
	l := composedLoss{rows: 1, x: shapes.Size(x), Y: shapes.Size(y), class: s.Target.Kind == record.TargetClass}
	if l.class {
		l.rows = s.Target.Size()
	}
	output, target := g.Input(x...), g.Input(y...)
	var terms autodiff.Value
	switch {
	case l.class && s.Target.Mixed:
		other, share := g.Input(y...), g.Input()
		terms = f(output, target).Mul(share).Add(f(output, other).Mul(share.Const(1).Sub(share)))
	case !l.class && s.Target.Incomplete:
		known, zero := target.Equal(target), target.Const(0)
		terms = f(output, known.Where(target, zero))
		if shape, ok := autodiff.Broadcast(known, terms); !ok || shapes.Size(shape) != terms.Size() {
			s.Fail("some numbers of the target are missing, so the loss needs a term for each, %s; it has %s", shapes.String(y), shapes.String(terms.Shape))
			return l
		}
		terms = known.Where(terms, zero)
	default:
		terms = f(output, target)
	}
	l.count = terms.Size()
	l.program = terms.Reshape(l.count).Sum(0).Compile()
	return l
}

func (l composedLoss) Rows() int  { return l.rows }
func (l composedLoss) Count() int { return l.count }

// LossChunk is the number of rows whose classes are converted to numbers at once.
const LossChunk = 256

func (l composedLoss) FrameWork() int { return 4*LossChunk + l.program.Work() }

func (l composedLoss) Compute(p *LossPass) {
	for from := 0; from < len(p.Loss); from += LossChunk {
		f := l.bind(p, from, min(LossChunk, len(p.Loss)-from))
		if l.program.Forward(f); p.DX != nil {
			f.DX = append(f.DX, p.DX[from*l.x:], nil, nil, nil)
			l.program.Backward(f)
		}
	}
	for r, w := range p.Weight {
		if w == 0 && l.partial {
			if p.Loss[r] = 0; p.DX != nil {
				clear(p.DX[r*l.x:][:l.x])
			}
		}
	}
}

// bind returns the frame of n rows, without DX.
func (l composedLoss) bind(p *LossPass, from, n int) *autodiff.Frame {
	f := layer.ViewOf(p.Pass).NewFrame()
	ones, target, other, share := f.Work[:n], f.Work[n:2*n], f.Work[2*n:3*n], f.Work[3*n:4*n]
	p.Engine().Fill(ones, 1)
	if !l.class {
		target = p.Y[from*l.Y:]
	}
	for i := 0; l.class && i < n; i++ {
		r := from + i
		if target[i], other[i], share[i] = float32(p.Classes[r]), float32(p.Classes[r]), 1; p.Shares != nil {
			other[i], share[i] = float32(p.Others[r]), p.Shares[r/l.rows]
		}
	}
	f.Rows, f.X, f.Y, f.DY, f.Work = n, append(f.X, p.X[from*l.x:], target, other, share), p.Loss[from:], ones, f.Work[4*n:]
	return f
}
