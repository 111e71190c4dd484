package objective

import (
	"github.com/lockstep-ml/lockstep/internal/autodiff"
	"github.com/lockstep-ml/lockstep/internal/engine/layer"
	"github.com/lockstep-ml/lockstep/internal/engine/record"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
)

// composedLoss is a loss that is built from primitive operations, from which its gradient is derived.
type composedLoss struct {
	// program returns the sum of the loss terms of one row. Its inputs are the row's output and target. With mixup it
	// also reads the second class and the mixing fraction of the first.
	program     *autodiff.Program
	rows, count int
	x, Y        int  // x and Y are the numbers of elements per row in the output and in the target.
	class       bool // class means that the target is a class index, which the program reads as a float32.
	// partial means that the loss formula may be undefined for some targets. Rows with weight 0 hold only placeholder
	// targets, so their losses and gradients must be cleared.
	partial bool
	labels  bool // labels means that the target is multi-label: each element is an independent probability.
}

// lossFunc builds the loss of one row from its output x and its target y. The result may have any shape, and its
// elements are summed.
type lossFunc func(x, y autodiff.Value) autodiff.Value

// compose compiles f into a loss. x and y are the shapes of one row's output and target. Missing (NaN) target values
// add nothing to the loss.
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
			s.Fail("the target has missing values, which this loss cannot skip. To skip them, it must compute a separate loss for each "+
				"target value, of shape %s, but it outputs the shape %s. Fill in the missing values, or change the loss",
				shapes.String(y), shapes.String(terms.Shape))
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

// LossChunk is the number of rows that a composed loss processes at a time. It bounds the buffers in which class
// indices are converted to float32.
const LossChunk = 256

func (l composedLoss) FrameWork() int { return 4*LossChunk + l.program.Work() }

func (l composedLoss) Compute(p *LossPass) {
	for from := 0; from < len(p.Loss); from += LossChunk {
		f := l.bind(p, from, min(LossChunk, len(p.Loss)-from))
		l.program.Forward(f)
		if p.DX != nil {
			f.DX = append(f.DX, p.DX[from*l.x:], nil, nil, nil)
			l.program.Backward(f)
		}
	}
	for r, w := range p.Weight {
		if w == 0 && l.partial {
			p.Loss[r] = 0
			if p.DX != nil {
				clear(p.DX[r*l.x:][:l.x])
			}
		}
	}
}

// bind returns the autodiff frame that computes the loss for the rows [from, from+n). It does not set the gradient DX.
func (l composedLoss) bind(p *LossPass, from, n int) *autodiff.Frame {
	f := layer.ViewOf(p.Pass).NewFrame()
	ones, target, other, share := f.Work[:n], f.Work[n:2*n], f.Work[2*n:3*n], f.Work[3*n:4*n]
	p.Engine().Fill(ones, 1)
	if !l.class {
		target = p.Y[from*l.Y:]
	}
	for i := 0; l.class && i < n; i++ {
		r := from + i
		target[i], other[i], share[i] = float32(p.Classes[r]), float32(p.Classes[r]), 1
		if p.Shares != nil {
			other[i], share[i] = float32(p.Others[r]), p.Shares[r/l.rows]
		}
	}
	f.Rows, f.X, f.Y, f.DY, f.Work = n, append(f.X, p.X[from*l.x:], target, other, share), p.Loss[from:], ones, f.Work[4*n:]
	return f
}
