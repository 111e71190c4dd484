package layer

import (
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// causalConv is a depthwise causal convolution. It filters each of the C features of a sequence of length L separately,
// over the last K positions:
//
//	x, y  (L, C)      weight  (C, 1, K)      y[t] = Σ weight[K-1-d] * x[t-d], for d ascending
//
// The sum omits positions before the start of the sequence. Each thread works on convFeatures features at a time.
type causalConv struct{ features, kernel int }

const convFeatures = 512

func causalConvKind() LayerKind {
	return LayerKind{
		Entry: schema.Entry{Name: "causal_conv", Class: schema.ClassLayer, Shapes: "(t, n) -> (t, n)",
			Summary: "depthwise causal convolution without a bias, which filters each feature of a sequence over the most recent positions. It typically precedes linear attention",
			Fields:  []schema.Field{schema.Integer("kernel", 4, "number of positions that a filter covers").AtLeast(1).AtMost(64).Nameless()}},
		Fit: func(s *Site) Fitted {
			in, ok := s.one("causal_conv")
			if ok && len(in) != 2 {
				s.Fail("", "causal_conv needs an input of shape (positions, features), but its input has shape %s", shapes.String(in))
			}
			if !ok || len(in) != 2 {
				return Fitted{}
			}
			l := causalConv{features: in[1], kernel: s.Int("kernel")}
			weight := Param{Name: "weight", Shape: []int{l.features, 1, l.kernel}, Init: Init{Kind: "constant", Value: 1 / float64(l.kernel)}}
			return Fitted{Layer: l, Out: in, Params: []Param{weight}, Sequence: KeepsLength, Work: l.features * l.kernel}
		},
	}
}

func (causalConv) KeepsDY() bool   { return true }
func (causalConv) Continues() bool { return true }

// CacheSize implements [Incremental]. The cache is a ring buffer of the last K inputs: row t mod K holds the input at
// position t.
func (l causalConv) CacheSize() int { return l.kernel * l.features }

func (l causalConv) Forward(p *Pass) { l.run(causalConvBatch{p: p, to: p.Rows()}) }

func (l causalConv) Backward(p *Pass) {
	for lane := range p.LaneCount() {
		b := causalConvBatch{p: p, back: true}
		b.from, b.to = p.Lane(lane)
		if p.Training() {
			b.dw = p.Work()
		}
		l.run(b)
		if b.dw != nil {
			p.Engine().AddLane(p.Grad(0), lane, b.dw)
		}
	}
}

// causalConvBatch runs the forward or backward pass for the records in [from, to). It implements tensor.Tasks with one
// task per group of features.
type causalConvBatch struct {
	causalConv
	p        *Pass
	from, to int
	back     bool
	dw       []float32 // dw receives the weight gradient. It is nil unless the weight is being trained.
}

func (l causalConv) run(b causalConvBatch) {
	tasks := &b.p.v.Room.causalConv
	b.causalConv = l
	*tasks = b
	// The factor 16 raises the cost estimate because this convolution is memory-bound.
	b.p.Engine().Parallel(tasks, (l.features+convFeatures-1)/convFeatures, 16*l.kernel*len(b.p.X(0)))
}

// Run implements tensor.Tasks.
func (b *causalConvBatch) Run(eng *tensor.Engine, i int) {
	first := i * convFeatures
	n, k := min(convFeatures, b.features-first), b.kernel
	scratch := eng.Scratch((2*k + 1) * n)
	f := causalFilters{eng: eng, stride: b.features, n: n, kernel: k, w: scratch[:k*n], dw: scratch[k*n:][:k*n], product: scratch[2*k*n:][:n]}
	eng.Transpose(f.w, b.p.Param(0)[first*k:], n, k)
	clear(f.dw)
	for r := b.from; r < b.to; r++ {
		start, length := b.p.span(r)
		from := func(x []float32) []float32 {
			if x == nil || length == 0 {
				return nil
			}
			return x[start*b.features+first:]
		}
		if b.back {
			f.backward(from(b.p.DX(0)), from(b.p.DY()), from(b.p.X(0)), length, b.dw != nil)
		} else {
			f.forward(from(b.p.Y()), from(b.p.X(0)), from(b.p.cache(r).Data), length, b.p.cache(r).Past)
		}
	}
	if b.dw != nil {
		eng.Transpose(b.dw[first*k:], f.dw, k, n)
	}
}

// causalFilters applies the causal convolution to a group of n features, one record at a time.
type causalFilters struct {
	eng               *tensor.Engine
	stride, n, kernel int
	// w holds the filter weights and dw their gradient. Both have the shape (kernel, n), with one column per feature.
	w, dw   []float32
	product []float32
}

func (f *causalFilters) row(x []float32, t int) []float32 { return x[t*f.stride:][:f.n] }

// tap returns the row of w that multiplies the input d positions before the current position. w may also be the weight
// gradient.
func (f *causalFilters) tap(w []float32, d int) []float32 { return w[(f.kernel-1-d)*f.n:][:f.n] }

func (f *causalFilters) addProduct(sum, a, b []float32) {
	f.eng.Mul(f.product, a, b)
	f.eng.Add(sum, sum, f.product)
}

func (f *causalFilters) forward(y, x, cache []float32, length, past int) {
	for t := range length {
		f.eng.Mul(f.row(y, t), f.tap(f.w, 0), f.row(x, t))
		for d := 1; d < f.kernel && d <= past+t; d++ {
			if d <= t {
				f.addProduct(f.row(y, t), f.tap(f.w, d), f.row(x, t-d))
			} else {
				f.addProduct(f.row(y, t), f.tap(f.w, d), f.row(cache, (past+t-d)%f.kernel))
			}
		}
	}
	for t := max(length-f.kernel, 0); t < length && cache != nil; t++ {
		copy(f.row(cache, (past+t)%f.kernel), f.row(x, t))
	}
}

func (f *causalFilters) backward(dx, dy, x []float32, length int, trained bool) {
	for t := range length {
		for d := 0; d < f.kernel && d <= t && trained; d++ {
			f.addProduct(f.tap(f.dw, d), f.row(dy, t), f.row(x, t-d))
		}
		if dx == nil {
			continue
		}
		f.eng.Mul(f.row(dx, t), f.tap(f.w, 0), f.row(dy, t))
		for d := 1; d < f.kernel && t+d < length; d++ {
			f.addProduct(f.row(dx, t), f.tap(f.w, d), f.row(dy, t+d))
		}
	}
}
