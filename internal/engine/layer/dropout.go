package layer

import (
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// dropout zeroes elements with probability rate and divides the others by 1-rate. It is active only in training.
//
// The mask is a function of the seed, the layer, the epoch, the step, the lane (a fixed slice of the batch) and the
// record's index in the lane. It therefore does not depend on which worker computes it.
type dropout struct {
	keep float32
	size int // elements per record
	// each is the number of elements that are dropped together. It is 1, or the size of a whole channel in spatial
	// dropout.
	each int
}

func dropoutKind() LayerKind {
	return LayerKind{
		Entry: schema.Entry{Name: "dropout", Class: schema.ClassLayer, Shapes: schema.SameShape, Summary: "sets random elements to 0 during training",
			Fields: []schema.Field{schema.Number("rate", 0.5, "probability that an element is dropped").AtLeast(0).Under(1).Nameless()}},
		Fit: func(s *Site) Fitted {
			in, ok := s.one("dropout")
			if !ok {
				return Fitted{}
			}
			d := dropout{keep: float32(1 - s.Float("rate")), size: shapes.Size(in), each: 1}
			return Fitted{Layer: d, Out: in, Keep: []int{d.size}, Random: true}
		},
	}
}

func spatialDropoutKind() LayerKind {
	return LayerKind{
		Entry: schema.Entry{Name: "spatial_dropout", Class: schema.ClassLayer, Shapes: "(c, …) -> (c, …)", Summary: "sets random channels (axis 0 of a record) to 0 during training",
			Fields: []schema.Field{schema.Number("rate", 0.5, "probability that a channel is dropped").AtLeast(0).Under(1).Nameless()}},
		Fit: func(s *Site) Fitted {
			in, ok := s.one("spatial_dropout")
			if !ok {
				return Fitted{}
			}
			if len(in) < 2 {
				s.Fail("", "spatial_dropout drops channels, but its input of shape %s has none; use dropout", shapes.String(in))
				return Fitted{}
			}
			d := dropout{keep: float32(1 - s.Float("rate")), size: shapes.Size(in), each: shapes.Size(in[1:])}
			return Fitted{Layer: d, Out: in, Keep: []int{d.size}, Random: true}
		},
	}
}

func (d dropout) Forward(p *Pass) {
	if !p.Training() {
		p.Engine().Copy(p.Y(), p.X(0))
		return
	}
	d.apply(p, p.Y(), p.X(0), p.Keep(0))
}

// dropoutBatch draws and applies the dropout mask of a batch as tensor.Tasks. There is one random draw for each group
// of elements that are dropped together, and each task handles a contiguous range of draws.
type dropoutBatch struct {
	dropout
	p            *Pass
	y, x, mask   []float32
	draws, tasks int
}

// dropoutWork is the cost of one random draw, expressed in multiply-adds.
const dropoutWork = 64

// dropoutTile is the number of mask elements that are drawn at a time. It is small enough that the mask is still in the
// L1 cache when it is applied.
const dropoutTile = 2048

// apply fills the mask of a batch, and sets y to x times the mask.
func (d dropout) apply(p *Pass, y, x, mask []float32) {
	_, rows := p.Lane(p.LaneCount() - 1)
	b := &p.v.Room.dropout
	*b = dropoutBatch{d, p, y, x, mask, rows * d.size / d.each, p.Engine().Threads()}
	p.Engine().Parallel(b, b.tasks, dropoutWork*b.draws+8*rows*d.size)
}

// Traffic returns the combined size in bytes of x, y and the mask, for the estimate in tensor.Engine.Traffic.
func (b *dropoutBatch) Traffic() int { return 3 * 4 * b.draws * b.each }

// Run implements tensor.Tasks.
func (b *dropoutBatch) Run(eng *tensor.Engine, task int) {
	from, to, each := b.draws*task/b.tasks, b.draws*(task+1)/b.tasks, b.size/b.each
	for lane, tile := 0, max(dropoutTile/b.each, 1); from < to; {
		first, end := b.p.Lane(lane)
		n := min(end*each-from, to-from, tile)
		if n <= 0 {
			lane++
			continue
		}

		at := from * b.each
		mask := b.mask[at:][:n*b.each]
		eng.DropoutMask(mask[:n], b.keep, b.p.Stream(lane), uint64(from-first*each))
		// Repeat each draw for all elements of its group. Go backwards so that no draw is overwritten before it is
		// read.
		for j := n - 1; b.each > 1 && j >= 0; j-- {
			eng.Fill(mask[j*b.each:][:b.each], mask[j])
		}
		eng.Mul(b.y[at:][:len(mask)], b.x[at:], mask)
		from += n
	}
}

func (d dropout) Backward(p *Pass) {
	switch dx := p.DX(0); {
	case dx == nil:
	case p.Training():
		p.Engine().Mul(dx, p.DY(), p.Keep(0))
	default:
		copy(dx, p.DY())
	}
}
