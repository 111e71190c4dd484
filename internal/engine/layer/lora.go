package layer

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// LoRA is a frozen dense layer with a trained update of low rank:
//
//	y = x Wᵀ + b + scale * (dropout(x) Aᵀ) Bᵀ      A  (Rank, In)      B  (Out, Rank), initially 0
//
// Source: E. Hu et al., "LoRA: Low-Rank Adaptation of Large Language Models", ICLR 2022.
type LoRA struct {
	base  Dense
	rank  int
	scale float32
	a     int     // a is the index of the low-rank matrix A among the layer's parameters. The matrix B has the index a+1.
	drop  dropout // drop is the dropout on the adapter's input. Its size is 0 if there is no dropout.
}

func loraFields() []schema.Field {
	return []schema.Field{
		schema.Integer("lora_rank", 0, "the rank of a LoRA adapter, which is trained while the layer's own weights stay frozen. 0 disables LoRA").AtLeast(0).AtMost(1 << 12),
		schema.Field{Name: "lora_alpha", Type: schema.TypeNumber, Summary: "scales the LoRA adapter's output by lora_alpha/lora_rank. By default, that factor is 1"}.Over(0),
		schema.Field{Name: "lora_dropout", Type: schema.TypeNumber, Summary: "the dropout rate for the input of the LoRA adapter. The default is 0"}.AtLeast(0).Under(1),
	}
}

// withLoRA adds a LoRA adapter to the dense layer d and freezes d's own parameters. It returns f unchanged if the field
// lora_rank is 0.
func withLoRA(s *Site, d Dense, f Fitted) Fitted {
	l := LoRA{base: d, rank: s.Int("lora_rank"), a: len(f.Params)}
	if l.rank == 0 {
		return f
	}
	l.scale = loraScale(s.Args)
	for i := range f.Params {
		f.Params[i].Frozen = true
	}
	f.Params = append(f.Params,
		Param{Name: "lora_A.weight", Shape: []int{l.rank, d.In}, Init: Init{Kind: "uniform_fan_in", FanIn: d.In, FanOut: l.rank}},
		Param{Name: "lora_B.weight", Shape: []int{d.Out, l.rank}, Init: Init{Kind: "zeros"}})
	if rate := s.Float("lora_dropout"); rate > 0 {
		l.drop, f.Random = dropout{keep: float32(1 - rate), size: d.Each * d.In, each: 1}, true
	}
	f.Layer, f.Keep, f.Scratch = l, []int{d.Each * l.rank}, d.Each*l.rank+2*l.drop.size
	return f
}

func loraScale(a schema.Args) float32 {
	if !a.Has("lora_alpha") {
		return 1
	}
	return float32(a.Float("lora_alpha") / float64(a.Int("lora_rank")))
}

// MergeLoRA returns W + scale * B A, the weight of a plain dense layer that is equivalent to the layer with its LoRA
// adapter. fields provides the rank and the scale. The result is bit-identical on all machines.
func MergeLoRA(fields schema.Args, w, a, b []float32) []float32 {
	rank, scale := fields.Int("lora_rank"), loraScale(fields)
	in, merged := len(a)/rank, slices.Clone(w)
	for i, factor := range b {
		row := merged[i/rank*in:][:in]
		factor = float32(factor * scale)
		for j, v := range a[i%rank*in:][:in] {
			row[j] += float32(factor * v)
		}
	}
	return merged
}

// input returns the adapter's input. If dropout is active, it applies the dropout and also returns the mask, both in
// scratch memory. The backward pass calls input again to regenerate the mask instead of storing it.
func (l LoRA) input(p *Pass) (x, mask []float32) {
	if l.drop.size == 0 || !p.Training() {
		return p.X(0), nil
	}
	n, free := p.Rows()*l.drop.size, p.Scratch()[p.Rows()*l.base.Each*l.rank:]
	x, mask = free[:n], free[n:]
	l.drop.apply(p, x, p.X(0), mask)
	return x, mask
}

// Forward implements Layer.
func (l LoRA) Forward(p *Pass) {
	if p.v.SkipAdapters {
		l.base.Project(p, p.Y(), p.X(0), p.Rows()*l.base.Each)
		return
	}

	x, mask := l.input(p)
	if mask == nil {
		l.forward(p, p.Param(l.a))
		return
	}
	l.down(p, p.Keep(0), x, p.Param(l.a), tensor.Gemm{K: l.base.In, TransB: true})
	l.Recompute(p)
}

// Recomputes implements [Recomputer]. Recomputing the output repeats the dense matrix product, so it is used only for
// the largest networks.
func (LoRA) Recomputes(bool) bool { return true }

// Recompute implements Recomputer.
func (l LoRA) Recompute(p *Pass) { l.forward(p, nil) }

// forward computes the output. a is the matrix A, or nil if the Keep buffer already holds the scaled product with A.
func (l LoRA) forward(p *Pass, a []float32) {
	g := tensor.Gemm{N: l.base.Out, K: l.base.In, TransB: true}
	if l.base.Bias {
		g.Bias = p.Param(1)
	}
	l.gemm(p, p.Y(), p.X(0), g, tensor.LowRank{Down: a, Up: p.Param(l.a + 1), H: p.Keep(0)})
}

// gemm multiplies all rows of a by the frozen weights as g describes, and adds the adapter's update.
func (l LoRA) gemm(p *Pass, c, a []float32, g tensor.Gemm, update tensor.LowRank) {
	update.Rank, update.Scale = l.rank, l.scale
	p.v.Room.lowRank = update
	g.M, g.LowRank = p.Rows()*l.base.Each, &p.v.Room.lowRank
	p.gemm(c, a, 0, g)
}

// down sets h to the scaled product of a and one of the adapter's matrices, w. g gives K and TransB.
func (l LoRA) down(p *Pass, h, a, w []float32, g tensor.Gemm) {
	g.M, g.N = p.Rows()*l.base.Each, l.rank
	p.Engine().Gemm(h, a, w, g)
	p.Engine().Scale(h, l.scale)
}

// Backward implements Layer.
func (l LoRA) Backward(p *Pass) {
	eng, rows, lanes := p.Engine(), p.Rows()*l.base.Each, p.LaneRows(l.base.Each)
	a, b, dy, dx, dh := p.Param(l.a), p.Param(l.a+1), p.DY(), p.DX(0), p.Scratch()[:rows*l.rank]
	x, mask := l.input(p)

	eng.GemmLanes(p.Grad(l.a+1), dy, p.Keep(0), l.base.Out, l.rank, lanes)
	if dx != nil && mask == nil {
		l.gemm(p, dx, dy, tensor.Gemm{N: l.base.In, K: l.base.Out}, tensor.LowRank{Down: b, Up: a, H: dh})
	} else {
		l.down(p, dh, dy, b, tensor.Gemm{K: l.base.Out})
	}
	eng.GemmLanes(p.Grad(l.a), dh, x, l.rank, l.base.In, lanes)

	// Dropout masks only the adapter's part of dx. x is then a scratch copy that is no longer needed, so it can hold
	// that part.
	if dx != nil && mask != nil {
		l.base.ProjectBack(p, dx, dy, rows)
		eng.Gemm(x, dh, a, tensor.Gemm{M: rows, N: l.base.In, K: l.rank})
		eng.Mul(x, x, mask)
		eng.Add(dx, dx, x)
	}
}

// KeepsDY implements Keeper. Backward leaves the output gradient unchanged.
func (LoRA) KeepsDY() bool { return true }
