package layer

import (
	"math"

	"github.com/lockstep-ml/lockstep/pkg/nn/schema"
)

// rmsNorm divides the last axis by its root mean square, then scales it:
//
//	x, y, dx, dy  (rows, cols)      weight  (cols)
type rmsNorm struct {
	each, cols int // rows per record, elements per row
	epsilon    float32
}

func rmsNormKind() LayerKind {
	return LayerKind{
		Entry: schema.Entry{Name: "rms_norm", Class: schema.ClassLayer, Shapes: "(…, n) -> (…, n)",
			Summary: "RMS normalization: divides the last axis by its root mean square, then applies a trained scale",
			Fields:  []schema.Field{schema.Number("epsilon", 1e-6, "added to the mean square").Over(0)}},
		Fit: func(s *Site) Fitted {
			in, cols, each := s.lastAxis("rms_norm")
			return Fitted{Layer: rmsNorm{each: each, cols: cols, epsilon: float32(s.Float("epsilon"))}, Out: in,
				Params: normParams(cols)[:1], Keep: []int{each * cols, each}} // normalized x, 1/root
		},
	}
}

func l2NormKind() LayerKind {
	return LayerKind{
		Entry: schema.Entry{Name: "l2_norm", Class: schema.ClassLayer, Shapes: "(…, n) -> (…, n)", Summary: "scales the last axis to length 1, as for embeddings"},
		Fit: func(s *Site) Fitted {
			if in, _, _ := s.lastAxis("l2_norm"); in == nil {
				return Fitted{}
			}
			x := s.operand()
			return s.compose(x.Div(x.Mul(x).Sum(len(x.Shape) - 1).Plus(1e-24).Sqrt()))
		},
	}
}

func (l rmsNorm) Forward(p *Pass) {
	eng, x, y, hat, roots := p.Engine(), p.X(0), p.Y(), p.Keep(0), p.Keep(1)
	for r := range roots {
		row, h := x[r*l.cols:][:l.cols], hat[r*l.cols:][:l.cols]
		roots[r] = 1 / float32(math.Sqrt(float64(eng.Dot(row, row)/float32(l.cols)+l.epsilon)))
		copy(h, row)
		eng.Scale(h, roots[r])
		eng.Mul(y[r*l.cols:][:l.cols], h, p.Param(0))
	}
}

// Backward computes dx = (g - hat*mean(g*hat)) / root, with g = dy*weight.
func (l rmsNorm) Backward(p *Pass) {
	eng, dy, dx, hat := p.Engine(), p.DY(), p.DX(0), p.Keep(0)
	eng.ColDotLanes(p.Grad(0), dy, hat, l.cols, p.LaneRows(l.each))
	if dx == nil {
		return
	}
	for r, root := range p.Keep(1) {
		g, h := dx[r*l.cols:][:l.cols], hat[r*l.cols:][:l.cols]
		eng.Mul(g, dy[r*l.cols:][:l.cols], p.Param(0))
		eng.Axpy(g, -eng.Dot(g, h)/float32(l.cols), h)
		eng.Scale(g, root)
	}
}

func (rmsNorm) KeepsDY() bool { return true }

func (rmsNorm) Recomputes(bool) bool { return true }

func (l rmsNorm) Recompute(p *Pass) {
	eng, y, hat := p.Engine(), p.Y(), p.Keep(0)
	for at := 0; at < len(y); at += l.cols {
		eng.Mul(y[at:][:l.cols], hat[at:][:l.cols], p.Param(0))
	}
}
