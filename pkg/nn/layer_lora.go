package nn

import (
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// lora is a frozen dense layer with a trained update of low rank:
//
//	y = x Wᵀ + b + scale * (x Aᵀ) Bᵀ      A  (Rank, In)      B  (Out, Rank), initially 0
//
// Source: E. Hu et al., "LoRA: Low-Rank Adaptation of Large Language Models", ICLR 2022.
type lora struct {
	base  dense
	rank  int
	scale float32
	a     int // the index of A among the parameters; B follows
}

func loraFields() []Field {
	return []Field{
		integer("lora_rank", 0, "LoRA: freezes the layer and trains an update of this rank; 0 disables it").min(0).max(1 << 12),
		Field{Name: "lora_alpha", Type: TypeNumber, Summary: "the update is multiplied by lora_alpha/lora_rank; by default 1"}.above(0),
	}
}

// withLoRA adds the adapter that the fields ask for to a dense layer.
func withLoRA(s *Site, d dense, f Fitted) Fitted {
	l := lora{base: d, rank: s.Int("lora_rank"), a: len(f.Params)}
	if l.rank == 0 {
		return f
	}
	l.scale = loraScale(s.Args)
	for i := range f.Params {
		f.Params[i].Frozen = true
	}
	f.Params = append(f.Params,
		Param{Name: "lora_A.weight", Shape: []int{l.rank, d.in}, Init: Init{Kind: "uniform_fan_in", FanIn: d.in, FanOut: l.rank}},
		Param{Name: "lora_B.weight", Shape: []int{d.out, l.rank}, Init: Init{Kind: "zeros"}})
	f.Layer, f.Keep, f.Scratch = l, []int{d.each * l.rank}, d.each*l.rank
	return f
}

func loraScale(a Args) float32 {
	if !a.Has("lora_alpha") {
		return 1
	}
	return float32(a.Float("lora_alpha") / float64(a.Int("lora_rank")))
}

// MergeLoRA returns W + scale * B A, the weight of a plain dense layer that computes what one with
// these fields and an adapter does. Its bits are the same on all machines.
func MergeLoRA(fields Args, w, a, b []float32) []float32 {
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

func (l lora) Forward(p *Pass) {
	l.base.Forward(p)
	eng, rows, h := p.Engine(), p.Rows()*l.base.each, p.Keep(0)
	eng.Gemm(h, p.X(0), p.Param(l.a), tensor.Gemm{M: rows, N: l.rank, K: l.base.in, TransB: true})
	eng.Scale(h, l.scale)
	eng.Gemm(p.Y(), h, p.Param(l.a+1), tensor.Gemm{M: rows, N: l.base.out, K: l.rank, TransB: true, Accumulate: true})
}

func (l lora) Backward(p *Pass) {
	l.base.Backward(p)
	eng, rows, dh, lanes := p.Engine(), p.Rows()*l.base.each, p.Scratch(), p.LaneRows(l.base.each)
	eng.GemmLanes(p.Grad(l.a+1), p.DY(), p.Keep(0), l.base.out, l.rank, lanes)
	eng.Gemm(dh, p.DY(), p.Param(l.a+1), tensor.Gemm{M: rows, N: l.rank, K: l.base.out})
	eng.Scale(dh, l.scale)
	eng.GemmLanes(p.Grad(l.a), dh, p.X(0), l.rank, l.base.in, lanes)
	if dx := p.DX(0); dx != nil {
		eng.Gemm(dx, dh, p.Param(l.a), tensor.Gemm{M: rows, N: l.base.in, K: l.rank, Accumulate: true})
	}
}

func (lora) keepsDY() bool { return true }
