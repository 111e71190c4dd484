package layer

import (
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// rmsNorm divides the last axis by its root mean square, then scales it:
//
//	x, y, dx, dy  (rows, cols)      weight  (cols)
type rmsNorm struct {
	each, cols int // each is the number of rows per record, and cols is the length of a row.
	epsilon    float32
	centered   bool // centered means that the scale is 1 + weight, as in Gemma.
}

func rmsNormKind() LayerKind {
	return LayerKind{
		Entry: schema.Entry{Name: "rms_norm", Class: schema.ClassLayer, Shapes: "(…, n) -> (…, n)",
			Summary: "RMS normalization: divides the last axis by its root mean square, then applies a trained scale",
			Fields: []schema.Field{
				schema.Number("epsilon", 1e-6, "added to the mean square").Over(0),
				schema.Boolean("zero_centered", false, "the scale is 1 + weight, and the weight starts at 0, as in Gemma"),
				affineField(),
			}},
		Fit: func(s *Site) Fitted {
			in, cols, each := s.lastAxis("rms_norm")
			l := rmsNorm{each: each, cols: cols, epsilon: float32(s.Float("epsilon")), centered: s.Bool("zero_centered") && s.Bool("affine")}
			params := s.normParams(cols)
			if l.centered {
				params[0].Init = params[1].Init // A zero-centered weight starts at zero, like a bias.
			}
			// Save the normalized input and the inverse root mean square of each row for the backward pass.
			return Fitted{Layer: l, Out: in, Params: params[:min(len(params), 1)], Keep: []int{each * cols, each},
				Work: 2 * cols} // The work buffer holds a row of zeros and the per-column scale factors.
		},
	}
}

func (l rmsNorm) shape(p *Pass) tensor.RootNorm {
	return tensor.RootNorm{Rows: p.Rows() * l.each, Cols: l.cols, Count: l.cols, Epsilon: l.epsilon}
}

// scale returns the factors by which the columns are multiplied after normalization.
func (l rmsNorm) scale(p *Pass) []float32 {
	scale := p.Work()[l.cols:][:l.cols]
	if !l.centered {
		return p.normWeight(scale)
	}
	p.Engine().Fill(scale, 1)
	p.Engine().Add(scale, scale, p.Param(0))
	return scale
}

func (l rmsNorm) Forward(p *Pass) {
	p.Engine().RowRootNorm(p.Y(), p.Keep(0), p.Keep(1), p.X(0), l.scale(p), l.shape(p))
}

func (l rmsNorm) Backward(p *Pass) {
	p.Engine().ColDotLanes(p.normGrad(0), p.DY(), p.Keep(0), l.cols, p.LaneRows(l.each))
	if dx := p.DX(0); dx != nil {
		p.Engine().RowRootNormBackward(dx, p.DY(), p.Keep(0), p.Keep(1), l.scale(p), l.shape(p), p.adds(0))
	}
}

func (rmsNorm) KeepsDY() bool { return true }
func (rmsNorm) Adds() bool    { return true }

func (rmsNorm) Recomputes(bool) bool { return true }

func (l rmsNorm) Recompute(p *Pass) {
	zeros := p.Work()[:l.cols]
	clear(zeros)
	p.Engine().ChannelAffine(p.Y(), p.Keep(0), l.scale(p), zeros, tensor.Channels{Rows: p.Rows() * l.each, Count: l.cols, Plane: 1})
}

// l2Norm scales the last axis to unit length, using the kernels of rmsNorm. The embedded composition expresses the same
// function in primitive operations, for model export.
type l2Norm struct {
	composition
	each, cols int // each is the number of rows per record, and cols is the length of a row.
}

// l2Epsilon is added to the sum of squares, so that a row of zeros stays zeros.
const l2Epsilon = 1e-24

func l2NormKind() LayerKind {
	return LayerKind{
		Entry: schema.Entry{Name: "l2_norm", Class: schema.ClassLayer, Shapes: "(…, n) -> (…, n)", Summary: "scales the last axis to length 1, as for embeddings"},
		Fit: func(s *Site) Fitted {
			in, cols, each := s.lastAxis("l2_norm")
			if in == nil {
				return Fitted{}
			}
			x := s.operand()
			formula := s.compose(x.Div(x.Mul(x).Sum(len(x.Shape) - 1).Plus(l2Epsilon).Sqrt())).Layer.(composition)
			// Save the inverse L2 norm of each row for the backward pass.
			return Fitted{Layer: l2Norm{formula, each, cols}, Out: in, Keep: []int{each}, Work: cols}
		},
	}
}

func (l l2Norm) shape(p *Pass) tensor.RootNorm {
	return tensor.RootNorm{Rows: p.Rows() * l.each, Cols: l.cols, Count: 1, Epsilon: l2Epsilon}
}

func (l l2Norm) Forward(p *Pass) {
	p.Engine().RowRootNorm(nil, p.Y(), p.Keep(0), p.X(0), nil, l.shape(p))
}

func (l l2Norm) Backward(p *Pass) {
	if dx, ones := p.DX(0), p.Work()[:l.cols]; dx != nil {
		p.Engine().Fill(ones, 1)
		p.Engine().RowRootNormBackward(dx, p.DY(), p.Y(), p.Keep(0), ones, l.shape(p), p.adds(0))
	}
}

func (l2Norm) Saves(bool) Saved     { return SavesY }
func (l2Norm) Adds() bool           { return true }
func (l2Norm) Recomputes(bool) bool { return false }
