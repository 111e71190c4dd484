package layer

import (
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// sequencePool reduces the positions of each record to one vector:
//
//	x, dx  (positions, Dim)      y, dy  (B, Dim)
type sequencePool struct {
	kind string
	dim  int
	skip int // skip is the number of leading positions that are left out, such as a prompt.
}

func sequencePoolKind() LayerKind {
	return LayerKind{
		Entry: schema.Entry{Name: "sequence_pool", Class: schema.ClassLayer, Shapes: "(t, n) -> (n)",
			Summary: "pools a sequence (positions, features) into one vector, ignoring the padding. An empty sequence gives zeros",
			Fields:  []schema.Field{schema.Word("kind", "mean", []string{"mean", "max", "first", "last"}, "the mean or the maximum of each feature, or the first or the last position").Nameless()}},
		Fit: func(s *Site) Fitted {
			in, ok := s.sequence("sequence_pool")
			if !ok {
				return Fitted{}
			}
			return sequencePool{kind: s.Text("kind"), dim: in[1], skip: s.at.Unpooled}.fitted()
		},
	}
}

func (l sequencePool) fitted() Fitted {
	f := Fitted{Layer: l, Out: []int{l.dim}, Sequence: PoolsLength}
	if l.kind == "max" {
		f.KeepInts = []int{l.dim} // This buffer holds the position of each maximum, for the backward pass.
	}
	return f
}

// pooled returns the positions of record r that are pooled, as a slice of x that starts at the first of them, and their
// count.
func (l sequencePool) pooled(p *Pass, x []float32, r int) ([]float32, int) {
	start, n := p.span(r)
	skip := min(l.skip, n)
	x, n = x[(start+skip)*l.dim:], n-skip
	switch {
	case n > 0 && l.kind == "first":
		return x, 1
	case n > 0 && l.kind == "last":
		return x[(n-1)*l.dim:], 1
	}
	return x, n
}

func (l sequencePool) Forward(p *Pass) { l.run(p, false) }

func (l sequencePool) Backward(p *Pass) {
	if p.DX(0) != nil {
		l.run(p, true)
	}
}

// poolBatch runs the forward or backward pass of a sequencePool layer as tensor.Tasks, with one task per record.
type poolBatch struct {
	sequencePool
	p    *Pass
	back bool
}

// poolWork is the cost of pooling one element, expressed in multiply-adds.
const poolWork = 32

func (l sequencePool) run(p *Pass, back bool) {
	b := &p.v.Room.pool
	*b = poolBatch{l, p, back}
	p.Engine().Parallel(b, p.Rows(), poolWork*p.positions()*l.dim)
}

// Traffic returns the size of the input sequences in bytes, for the estimate in tensor.Engine.Traffic.
func (b *poolBatch) Traffic() int { return 4 * b.p.positions() * b.dim }

// Run implements tensor.Tasks.
func (b *poolBatch) Run(eng *tensor.Engine, r int) {
	if b.back {
		b.backward(b.p, r)
		return
	}
	y := b.p.Y()[r*b.dim:][:b.dim]
	clear(y)
	switch x, n := b.pooled(b.p, b.p.X(0), r); {
	case n == 0:
	case b.kind == "max":
		b.max(y, b.p.KeepInts(0)[r*b.dim:], x, n)
	default:
		b.mean(eng, y, x, n)
	}
}

// mean sets y, which must start as zeros, to the mean of the first n positions of x. It adds the positions in ascending
// order.
func (l sequencePool) mean(eng *tensor.Engine, y, x []float32, n int) {
	for i := range n {
		eng.Add(y, y, x[i*l.dim:][:l.dim])
	}
	for j := range y {
		y[j] /= float32(n)
	}
}

// max sets y to the maximum of each feature over n positions of x, and argmax to the position of that maximum. Ties go
// to the first position, and NaN propagates.
func (l sequencePool) max(y []float32, argmax []int32, x []float32, n int) {
	for i := range n {
		for j := range y {
			if v := x[i*l.dim+j]; i == 0 || v > y[j] || v != v {
				y[j], argmax[j] = v, int32(i)
			}
		}
	}
}

// backward computes the input gradient of record r.
func (l sequencePool) backward(p *Pass, r int) {
	start, length := p.span(r)
	clear(p.DX(0)[start*l.dim:][:length*l.dim])
	dy := p.DY()[r*l.dim:][:l.dim]
	dx, n := l.pooled(p, p.DX(0), r)
	if l.kind == "max" && n > 0 {
		for j, i := range p.KeepInts(0)[r*l.dim:][:l.dim] {
			dx[int(i)*l.dim+j] = dy[j]
		}
		return
	}
	for j := 0; j < l.dim && n > 0; j++ {
		dx[j] = dy[j] / float32(n)
	}
	for i := 1; i < n; i++ {
		copy(dx[i*l.dim:], dx[:l.dim])
	}
}

func (sequencePool) KeepsDY() bool { return true }
