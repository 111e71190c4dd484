package layer

import (
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Dense computes y = act(x Wᵀ + b) over the last axis of x:
//
//	x, dx  (B, In)      W, dW  (Out, In)
//	y, dy  (B, Out)     b, db  (Out)
//
// where B is the number of records times the sizes of the axes before the last.
type Dense struct {
	In, Out int
	Each    int // Each is the number of rows per record, such as the positions of a sequence.
	Bias    bool
	Softcap float32 // Softcap, if not 0, limits each output z to Softcap * tanh(z / Softcap).
	act     Activation
}

func denseKind() LayerKind {
	return LayerKind{
		Entry: schema.Entry{Name: "dense", Class: schema.ClassLayer, Shapes: "(…, n) -> (…, units)",
			Summary: "a fully connected layer over the last axis: each output is a weighted sum of all inputs",
			Fields: append([]schema.Field{
				schema.Field{Name: "units", Type: schema.TypeInteger, Summary: "the number of outputs. You can omit it in the last layer, where lockstep infers it from the target"}.AtLeast(1).AtMost(1 << 24).Nameless(),
				schema.Boolean("bias", true, "adds a trained bias to each output"),
				initField("uniform_fan_in"),
				schema.Field{Name: "softcap", Type: schema.TypeNumber, Summary: "soft-capping, as of Gemma's logits: an output z becomes softcap * tanh(z / softcap)"}.AtLeast(1e-6).AtMost(1e6),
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
		s.Fail("", "dense works on vectors, but its input has shape %s; put flatten before it", shapes.String(in))
		return Fitted{}
	}
	last := len(in) - 1
	d := Dense{In: in[last], Out: s.Int("units"), Each: shapes.Size(in[:last]), Bias: s.Bool("bias"), Softcap: float32(s.Float("softcap"))}
	if d.Softcap > 0 && s.Int("lora_rank") > 0 {
		s.Fail("softcap", "softcap cannot be combined with lora_rank; use the layers divide, tanh and multiply instead")
	}
	if !s.Has("units") {
		d.Out = s.inferUnits(d.Each)
	}
	w := Init{Kind: s.Text("init"), FanIn: d.In, FanOut: d.Out}
	params := []Param{{Name: "weight", Shape: []int{d.Out, d.In}, Init: w, bf16: true, rows: d.Each, matrices: 1}}
	if d.Bias {
		params = append(params, Param{Name: "bias", Shape: []int{d.Out}, Init: biasInit(w)})
	}
	out := append(append([]int(nil), in[:last]...), d.Out)
	return withLoRA(s, d, Fitted{Layer: d, Out: out, Params: params, MACs: d.Each * d.In * d.Out})
}

// inferUnits infers the number of output units from the size of the target, for a dense layer whose entry in the job
// file omits "units". The argument is the number of rows per record. It stores the result in the layer's fields and
// returns it.
func (s *Site) inferUnits(rows int) int {
	n, byRow := s.at.OutputSize()
	rows *= max(s.positions, 1)
	if !byRow && n%rows == 0 {
		n /= rows
	}
	if n == 0 {
		s.Fail("units", "the number of outputs is missing; set units. It can be left out only for a layer that predicts a target")
	}
	s.Args["units"] = n
	return n
}

// Fuse implements Fuser.
func (d Dense) Fuse(a Activation) Layer { d.act = a; return d }

// KeepsDY implements Keeper. Backward leaves the output gradient unchanged unless the layer has a fused activation or a
// soft cap.
func (d Dense) KeepsDY() bool { return d.Linear() && d.Softcap == 0 }

// Linear reports whether the layer has no fused activation. It ignores Softcap.
func (d Dense) Linear() bool { return d.act.Act == tensor.ActNone }

// Forward implements Layer.
func (d Dense) Forward(p *Pass) {
	if p.v.FirstOnly {
		d.forwardFirst(p)
		return
	}
	d.Project(p, p.Y(), p.X(0), p.Rows()*d.Each)
}

// Project applies the layer to the given number of rows of x, and writes the result to y.
func (d Dense) Project(p *Pass, y, x []float32, rows int) {
	g := tensor.Gemm{M: rows, N: d.Out, K: d.In, TransB: true, Act: d.act.Act}
	if d.Bias {
		g.Bias = p.Param(1)
	}
	p.gemm(y, x, 0, g)
	if d.Softcap > 0 {
		y = y[:rows*d.Out]
		p.Engine().Scale(y, 1/d.Softcap)
		p.Engine().ActForward(y, y, tensor.ActTanh)
		p.Engine().Scale(y, d.Softcap)
	}
}

// SoftcapBackward backpropagates through the soft cap. y holds the capped outputs. On entry dy is their gradient, and
// on return it is the gradient of the outputs before capping.
func (d Dense) SoftcapBackward(dy, y []float32) {
	inverse := 1 / d.Softcap
	for i := range dy {
		tanh := y[i] * inverse
		dy[i] *= 1 - float32(tanh*tanh)
	}
}

// Backward implements Layer.
func (d Dense) Backward(p *Pass) {
	dy := p.DY()
	d.act.backwardInPlace(p, dy)
	if d.Softcap > 0 {
		d.SoftcapBackward(dy, p.Y())
	}

	rows := p.LaneRows(d.Each)
	switch {
	case p.v.FirstOnly:
		if d.Bias {
			p.Engine().ColSumLanes(p.Grad(1), dy, d.Out, rows)
		}
		d.backwardFirst(p)
		return
	case d.Bias:
		p.gemmLanes(0, p.Grad(1), dy, p.X(0), d.Out, d.In, rows)
	default:
		p.gemmLanes(0, nil, dy, p.X(0), d.Out, d.In, rows)
	}

	switch dx := p.DX(0); {
	case dx == nil:
	case p.adds(0):
		w := p.weights(0)
		p.Engine().MultiplyAdd(dx, dy, &w, tensor.Gemm{M: p.Rows() * d.Each, N: d.In, K: d.Out})
	default:
		d.ProjectBack(p, dx, dy, p.Rows()*d.Each)
	}
}

// AddsIn implements PassAdder.
func (d Dense) AddsIn(p *Pass) bool {
	w := p.weights(0)
	return w.Adds() && !p.v.FirstOnly
}

// ProjectLanes adds the gradient of the weights to dst. rows holds the boundaries of the lanes in dy and x.
func (d Dense) ProjectLanes(p *Pass, dst *tensor.Grad, dy, x []float32, rows []int) {
	w := p.weights(0)
	p.Engine().MultiplyLanes(dst, nil, dy, x, &w, d.Out, d.In, rows)
}

// classesPerScale is the number of a softmax's classes whose gradients are quantized with one scale. The gradient of the
// true class is far larger than most others. With one scale for a whole vocabulary, they would all round to zero.
const classesPerScale = 1024

// ProjectBackLogits is like ProjectBack, for a layer whose outputs are the logits of very many classes.
func (d Dense) ProjectBackLogits(p *Pass, dx, dy []float32, rows int) {
	w := p.weights(0)
	if !w.Adds() {
		d.ProjectBack(p, dx, dy, rows)
		return
	}

	p.Engine().Fill(dx[:rows*d.In], 0)
	for first := 0; first < d.Out; first += classesPerScale {
		w.Float32 = p.Param(0)[first*d.In:]
		p.Engine().MultiplyAdd(dx, dy[first:], &w, tensor.Gemm{M: rows, N: d.In, K: min(classesPerScale, d.Out-first), Lda: d.Out})
	}
}

// ProjectBack computes the input gradient dx from the output gradient dy, for the given number of rows.
func (d Dense) ProjectBack(p *Pass, dx, dy []float32, rows int) {
	p.gemm(dx, dy, 0, tensor.Gemm{M: rows, N: d.In, K: d.Out})
}
