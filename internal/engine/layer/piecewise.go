package layer

import (
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
)

// piecewise embeds each numeric feature with its own trained piecewise-linear function (Y. Gorishniy et al., "On
// Embeddings for Numerical Features in Tabular Deep Learning", NeurIPS 2022):
//
//	y[f] = x[f]*slope[f] + Σ_b clamp((x[f]-low)*scale - b, 0, 1) * weight[f, b]
//
//	x, dx  (B, N)      y, dy  (B, N, Dim)      weight  (N, Bins, Dim)      slope  (N, Dim)
//
// The layer uses prefix sums of the weights, so the cost per record does not grow with the number of bins.
type piecewise struct {
	n, bins, dim int
	low, scale   float32
}

func piecewiseKind() LayerKind {
	return LayerKind{
		Entry: schema.Entry{Name: "piecewise_linear", Class: schema.ClassLayer, Shapes: "(n) -> (n*dim)",
			Summary: "embeds each numeric feature as a vector, using a trained piecewise-linear function. If the data have `normalise: quantile`, the " +
				"bins are quantiles of the feature",
			Fields: []schema.Field{
				schema.Integer("dim", 8, "the size of each feature's embedding").AtLeast(1).AtMost(1 << 12).Nameless(),
				schema.Integer("bins", 32, "number of linear pieces, of equal width").AtLeast(1).AtMost(1 << 12),
				schema.Number("limit", 1.75, "the bins cover the numbers from -limit to limit; beyond them, the function is linear").AtLeast(1e-6).AtMost(1e9),
			}},
		Fit: fitPiecewise,
	}
}

func fitPiecewise(s *Site) Fitted {
	in, ok := s.one("piecewise_linear")
	if !ok {
		return Fitted{}
	}
	limit := s.Float("limit")
	l := piecewise{n: shapes.Size(in), bins: s.Int("bins"), dim: s.Int("dim"), low: float32(-limit), scale: float32(float64(s.Int("bins")) / (2 * limit))}
	return Fitted{Layer: l, Out: []int{l.n * l.dim}, Work: l.n * (2*l.bins + 1) * l.dim, Params: []Param{
		{Name: "weight", Shape: []int{l.n, l.bins, l.dim}, Init: Init{Kind: "zeros"}},
		{Name: "slope", Shape: []int{l.n, l.dim}, Init: Init{Kind: "uniform_fan_in", FanIn: l.dim}},
	}}
}

// locate finds the bin that contains the value x of feature f. It returns the offset of that bin in the weights, and
// the fraction of the bin that lies below x. If x is outside all bins, it returns the nearest bin, and inside is false.
func (l piecewise) locate(f int, x float32) (at int, fraction float32, inside bool) {
	switch t := float32((x - l.low) * l.scale); {
	case t >= float32(l.bins):
		return (f*l.bins + l.bins - 1) * l.dim, 1, false
	case t > 0:
		return (f*l.bins + int(t)) * l.dim, t - float32(int(t)), true
	}
	return f * l.bins * l.dim, 0, false
}

func (l piecewise) Forward(p *Pass) {
	weight, slope, y := p.Param(0), p.Param(1), p.Y()
	below := p.Work()[:len(weight)] // For each bin, below holds the sum of the weights of all lower bins.
	for start := 0; start < len(weight); start += l.bins * l.dim {
		clear(below[start:][:l.dim])
		for i := start; i < start+(l.bins-1)*l.dim; i++ {
			below[i+l.dim] = below[i] + weight[i]
		}
	}
	for i, x := range p.X(0) {
		f := i % l.n
		at, fraction, _ := l.locate(f, x)
		out, w, b, s := y[i*l.dim:][:l.dim], weight[at:][:l.dim], below[at:][:l.dim], slope[f*l.dim:][:l.dim]
		for d := range out {
			out[d] = b[d] + float32(fraction*w[d]) + float32(x*s[d])
		}
	}
}

func (l piecewise) Backward(p *Pass) {
	x, dy := p.X(0), p.DY()
	for lane := range p.LaneCount() {
		from, to := p.Lane(lane)
		dw, ds := l.gradients(p.Work(), x[from*l.n:to*l.n], dy[from*l.n*l.dim:])
		p.Engine().AddLane(p.Grad(0), lane, dw)
		p.Engine().AddLane(p.Grad(1), lane, ds)
	}
	dx, weight, slope := p.DX(0), p.Param(0), p.Param(1)
	for i := range dx {
		f := i % l.n
		at, _, inside := l.locate(f, x[i])
		dx[i] = 0
		for d, g := range dy[i*l.dim:][:l.dim] {
			derivative := slope[f*l.dim+d]
			if inside {
				derivative += float32(l.scale * weight[at+d])
			}
			dx[i] += float32(g * derivative)
		}
	}
}

// gradients returns the gradients of the layer's two parameters, "weight" and "slope", for the records in x. The
// results are stored in the scratch buffer that is passed as the first argument.
func (l piecewise) gradients(work, x, dy []float32) (dw, ds []float32) {
	clear(work)
	n := l.n * l.bins * l.dim
	// sums accumulates the output gradient dy separately for each bin of a feature's range.
	dw, sums, ds := work[:n], work[n:2*n], work[2*n:]
	for i, v := range x {
		f := i % l.n
		at, fraction, _ := l.locate(f, v)
		w, sum, s := dw[at:][:l.dim], sums[at:][:l.dim], ds[f*l.dim:][:l.dim]
		for d, g := range dy[i*l.dim:][:l.dim] {
			w[d] += float32(fraction * g)
			sum[d] += g
			s[d] += float32(v * g)
		}
	}
	// A value that falls into one bin fills all lower bins completely, so each bin also gets the sums of dy of all
	// higher bins.
	for start := 0; start < n; start += l.bins * l.dim {
		for i := start + (l.bins-1)*l.dim - 1; i >= start; i-- {
			dw[i] += sums[i+l.dim]
			sums[i] += sums[i+l.dim]
		}
	}
	return dw, ds
}
