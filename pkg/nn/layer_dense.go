package nn

import (
	"github.com/lockstep-ml/lockstep/internal/base/shapes"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// dense computes y = act(x Wᵀ + b) over the last axis of x:
//
//	x, dx  (B, In)      W, dW  (Out, In)
//	y, dy  (B, Out)     b, db  (Out)
//
// where B is the number of records times the sizes of the axes before the last.
type dense struct {
	in, out int
	each    int // rows per record
	bias    bool
	act     activation
}

func denseKind() LayerKind {
	return LayerKind{
		Entry: Entry{Name: "dense", Class: classLayer, Shapes: "(…, n) -> (…, units)",
			Summary: "a fully connected layer over the last axis: each output is a weighted sum of all inputs",
			Fields: append([]Field{
				Field{Name: "units", Type: TypeInteger, Summary: "number of outputs; in the last layer it follows from the target"}.min(1).max(1 << 24).short(),
				boolean("bias", true, "adds a trained bias to each output"),
				initField("uniform_fan_in"),
			}, loraFields()...)},
		Fit: fitDense,
	}
}

func fitDense(s *Site) Fitted {
	in, ok := s.one("dense")
	if !ok {
		return Fitted{}
	}
	if len(in) == 0 {
		in = []int{1}
	}
	if len(in) == 3 {
		s.Fail("", "dense works on vectors, but its input is %s; put flatten before it", shapes.String(in))
		return Fitted{}
	}
	last := len(in) - 1
	d := dense{in: in[last], out: s.Int("units"), each: shapes.Size(in[:last]), bias: s.Bool("bias")}
	if !s.Has("units") {
		d.out = s.inferUnits(d.each)
	}
	w := Init{Kind: s.Text("init"), FanIn: d.in, FanOut: d.out}
	params := []Param{{Name: "weight", Shape: []int{d.out, d.in}, Init: w, bf16: true}}
	if d.bias {
		params = append(params, Param{Name: "bias", Shape: []int{d.out}, Init: biasInit(w)})
	}
	out := append(append([]int(nil), in[:last]...), d.out)
	return withLoRA(s, d, Fitted{Layer: d, Out: out, Params: params, MACs: d.each * d.in * d.out})
}

// inferUnits sets the field units to the size that the target asks of a layer with a number of
// rows per record.
func (s *Site) inferUnits(rows int) int {
	n, byRow := s.at.outputSize()
	if rows *= max(s.positions, 1); !byRow && n%rows == 0 {
		n /= rows
	}
	if n == 0 {
		s.Fail("units", "is missing; only a layer that predicts a target takes its size from the target")
	}
	s.Args["units"] = n
	return n
}

func (d dense) fuse(a activation) Layer { d.act = a; return d }

func (d dense) keepsDY() bool { return d.act.act == tensor.ActNone }

func (d dense) Forward(p *Pass) { d.project(p, p.Y(), p.X(0), p.Rows()*d.each) }

// project applies the layer to rows of x.
func (d dense) project(p *Pass, y, x []float32, rows int) {
	g := tensor.Gemm{M: rows, N: d.out, K: d.in, TransB: true, Act: d.act.act}
	if d.bias {
		g.Bias = p.Param(1)
	}
	p.gemm(y, x, 0, g)
}

func (d dense) Backward(p *Pass) {
	dy := p.DY()
	d.act.backwardInPlace(p, dy)
	rows := p.LaneRows(d.each)
	if d.bias {
		p.Engine().ColSumLanes(p.Grad(1), dy, d.out, rows)
	}
	p.Engine().GemmLanes(p.Grad(0), dy, p.X(0), d.out, d.in, rows)
	if dx := p.DX(0); dx != nil {
		d.projectBack(p, dx, dy, p.Rows()*d.each)
	}
}

// projectBack computes the gradient of rows of the input from that of the output.
func (d dense) projectBack(p *Pass, dx, dy []float32, rows int) {
	p.gemm(dx, dy, 0, tensor.Gemm{M: rows, N: d.in, K: d.out})
}
