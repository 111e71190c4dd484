package mixedprobe

import (
	"cmp"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

const (
	// outlierChannels is the number of input channels with the largest values that a layer excludes from quantization.
	// Only layers with at least minOutlierInputs inputs do so. The values are the same as for nn.Spec.OutlierChannels.
	outlierChannels, minOutlierInputs = 16, 256
	// Weight gradients are compared after projecting them onto this many random directions, which is how a LoRA adapter
	// sees them.
	directions = 8
)

// dense is a dense layer that streams its weight from a file, and compares its weight gradient in float32 with the
// gradient in mixed precision. With input x, output y and output gradient dy, the shapes are:
//
//	x  (rows, in)      weight  (out, in)      y, dy  (rows, out)
type dense struct {
	net     *network
	fields  nn.Args
	weight  *nn.Tensor
	in, out int

	channels []int // outlier channels of the input, which the first forward pass selects
	// gradient is the float32 weight gradient after its projection onto random directions, of shape (out, directions).
	// The int8 pass is compared with it.
	gradient []float32
}

func (d *dense) fit(s *nn.Site) nn.Fitted {
	shape := s.In[0].Shape
	d.in, d.out = shape[len(shape)-1], d.fields.Int("units")
	d.weight.Shape = []int{d.out, d.in}
	d.net.rows = shape[0]
	d.net.activations += shape[0] * (d.in + d.out)

	f := nn.Fitted{Layer: d, Out: withLastAxis(shape, d.out), Sequence: nn.PerPosition}
	if d.fields.Bool("bias") {
		f.Params = []nn.Param{{Name: "bias", Shape: []int{d.out}, Init: nn.Init{Kind: "zeros"}}}
	}
	return f
}

// Forward implements nn.Layer.
func (d *dense) Forward(p *nn.Pass) {
	x := p.X(0)
	if d.net.phase == choosing && d.in >= minOutlierInputs {
		d.channels = largestChannels(x, d.in)
	}

	d.net.read(d.weight, func(w []float32, first, units int) {
		g := tensor.Gemm{M: len(x) / d.in, N: units, K: d.in, TransB: true, Ldc: d.out}
		if d.fields.Bool("bias") {
			g.Bias = p.Param(0)[first:][:units]
		}
		d.multiply(p.Engine(), p.Y()[first:], x, w, g)
	})
}

// Backward implements nn.Layer.
func (d *dense) Backward(p *nn.Pass) {
	eng, rows := p.Engine(), len(p.DY())/d.out
	projected, gradient := make([]float32, rows*directions), make([]float32, d.out*directions)
	eng.Gemm(projected, p.X(0), noise(d.in*directions), tensor.Gemm{M: rows, N: directions, K: d.in})
	eng.Gemm(gradient, p.DY(), projected, tensor.Gemm{M: d.out, N: directions, K: rows, TransA: true})
	if d.net.phase == exact {
		d.gradient = gradient
	} else {
		d.net.errors = append(d.net.errors, relativeError(gradient, d.gradient))
	}

	dx := p.DX(0)
	if dx == nil {
		return
	}
	clear(dx)
	product := resize(&d.net.product, len(dx))
	d.net.read(d.weight, func(w []float32, first, units int) {
		d.multiply(eng, product, p.DY()[first:], w, tensor.Gemm{M: rows, N: d.in, K: units, Lda: d.out})
		eng.Add(dx, dx, product)
	})
}

// multiply computes a matrix product as Engine.Gemm does, where w holds some rows of the layer's weight matrix. While
// the probe runs the network in mixed precision, it uses int8 products, unless the layer is narrower than one
// quantization block. Otherwise it uses float32.
func (d *dense) multiply(eng *tensor.Engine, c, a, w []float32, g tensor.Gemm) {
	if d.net.phase != quantized || min(d.in, d.out) < tensor.Int8Block {
		eng.Gemm(c, a, w, g)
		return
	}

	units := len(w) / d.in
	matrix := tensor.NewInt8Matrix(units, d.in)
	eng.QuantizeInt8(matrix, w, 0, units)

	g.Outliers = &tensor.Outliers{Channels: d.channels}
	for _, channel := range d.channels {
		for unit := range units {
			g.Outliers.Weights = append(g.Outliers.Weights, w[unit*d.in+channel])
		}
	}
	if d.net.frozen {
		eng.GemmInt8(c, a, matrix, g)
	} else {
		eng.GemmInt8Mixed(c, a, matrix, g)
	}
}

// largestChannels returns the columns of x with the greatest norms, in ascending order.
func largestChannels(x []float32, columns int) []int {
	squares := make([]float64, columns)
	for i, v := range x {
		squares[i%columns] += float64(float64(v) * float64(v))
	}

	order := make([]int, columns)
	for i := range order {
		order[i] = i
	}
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(squares[b], squares[a]) })
	return slices.Sorted(slices.Values(order[:outlierChannels]))
}

// embedding is a token embedding layer that streams its table from a file.
type embedding struct {
	net    *network
	fields nn.Args
	table  *nn.Tensor
}

func (e *embedding) fit(s *nn.Site) nn.Fitted {
	dim := e.fields.Int("dim")
	e.table.Shape = []int{e.fields.Int("tokens"), dim}
	return nn.Fitted{Layer: e, Out: []int{s.In[0].Shape[0], dim}, Sequence: nn.PerPosition}
}

// Forward implements nn.Layer.
func (e *embedding) Forward(p *nn.Pass) {
	dim := e.table.Shape[1]
	clear(p.Y())
	e.net.read(e.table, func(vectors []float32, first, rows int) {
		for i, token := range p.Tokens() {
			if row := int(token) - first; row >= 0 && row < rows {
				copy(p.Y()[i*dim:], vectors[row*dim:][:dim])
			}
		}
	})
}

// Backward implements nn.Layer.
func (*embedding) Backward(*nn.Pass) {}

// head is a layer that replaces the model's head and loss. Its forward pass compares the outputs of a frozen backbone.
// Its backward pass sends fixed noise into the backbone as the gradient.
type head struct {
	net      *network
	channels int
	exact    []float32 // the backbone's output in float32, of shape (channels, rows)
}

func (h *head) fit(s *nn.Site) nn.Fitted {
	shape := s.In[0].Shape
	h.channels = shape[len(shape)-1]
	return nn.Fitted{Layer: h, Out: withLastAxis(shape, 1), Sequence: nn.PerPosition}
}

// Forward implements nn.Layer.
func (h *head) Forward(p *nn.Pass) {
	clear(p.Y())
	if !h.net.frozen || h.net.phase == choosing {
		return
	}

	rows := len(p.X(0)) / h.channels
	output := make([]float32, len(p.X(0)))
	p.Engine().Transpose(output, p.X(0), rows, h.channels)
	if h.net.phase == exact {
		h.exact = output
		return
	}
	for at := 0; at < len(output); at += rows {
		h.net.errors = append(h.net.errors, relativeError(output[at:][:rows], h.exact[at:][:rows]))
	}
}

// Backward implements nn.Layer.
func (*head) Backward(p *nn.Pass) { copy(p.DX(0), noise(len(p.DX(0)))) }

func withLastAxis(shape []int, size int) []int {
	return slices.Concat(shape[:len(shape)-1], []int{size})
}
