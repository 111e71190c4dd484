package layer

import (
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/internal/numerics/buckets"
)

// relativeBias looks up a trained attention bias for every query-key distance that can occur in a record:
//
//	y  (B, T, 2*heads), or packed      weight  (buckets, heads)
//
// Row d of a record's output holds each head's bias for a key that lies d positions before the query, followed by each
// head's bias for a key that lies d positions after it.
type relativeBias struct {
	heads int
	// buckets maps each distance between query and key to a row of the weight table. It has two entries per distance:
	// one for a key before the query, and one for a key after it.
	buckets []int32
}

func relativeBiasKind() LayerKind {
	return LayerKind{
		Entry: schema.Entry{Name: "relative_bias", Class: schema.ClassLayer, Shapes: "(t, n) -> (t, 2 * heads)",
			Summary: "relative position bias, as in T5 and MPNet: a trained bias for each head and each distance between a query and a key. Pass it to " +
				"`dot_product_attention` as the fourth input. Only the input's length is used",
			Fields: []schema.Field{
				schema.Integer("heads", 1, "number of query heads").AtLeast(1).AtMost(1 << 12).Nameless(),
				schema.Integer("buckets", 32, "the number of buckets that distances are grouped into, half of them for each direction").AtLeast(4).AtMost(1 << 12),
				schema.Integer("max_distance", 128, "the buckets grow logarithmically up to this distance").AtLeast(2),
			}},
		Fit: fitRelativeBias,
	}
}

func fitRelativeBias(s *Site) Fitted {
	in, ok := s.sequence("relative_bias")
	heads, n := s.Int("heads"), s.Int("buckets")
	if s.Int("max_distance") <= n/4 {
		s.Fail("max_distance", "max_distance (%d) is too small; it must be above %d, which is a quarter of the number of buckets", s.Int("max_distance"), n/4)
		return Fitted{}
	}
	if !ok || !s.fits("relative_bias", []int{in[0], 2 * heads}, maxBroadcast) {
		return Fitted{}
	}
	return Fitted{Layer: relativeBias{heads, buckets.ByDistance(in[0], n, s.Int("max_distance"))}, Out: []int{in[0], 2 * heads}, Sequence: KeepsLength,
		Params:   []Param{{Name: "weight", Shape: []int{n, heads}, Init: Init{Kind: "normal", Deviation: usualDeviation}}},
		KeepInts: []int{2 * in[0]}} // This buffer holds the bucket index of every bias in the batch, for the backward pass.
}

func (l relativeBias) Forward(p *Pass) {
	y, table := p.Y(), p.Param(0)
	for r := range p.Rows() {
		start, n := p.span(r)
		for i, bucket := range l.buckets[:2*n] {
			copy(y[(2*start+i)*l.heads:][:l.heads], table[int(bucket)*l.heads:])
		}
	}
}

func (l relativeBias) Backward(p *Pass) {
	ids, positions := p.KeepInts(0), p.LanePositions()
	for r := range p.Rows() {
		start, n := p.span(r)
		copy(ids[2*start:], l.buckets[:2*n])
	}
	lanes := p.v.Room.LaneRows[:len(positions)]
	for i, at := range positions {
		lanes[i] = 2 * at
	}
	p.Engine().ScatterAddLanes(p.Grad(0), p.DY(), ids[:len(p.DY())/l.heads], l.heads, len(p.Param(0)), lanes)
	if !p.adds(0) {
		clear(p.DX(0))
	}
}

func (relativeBias) Saves(bool) Saved { return 0 }
func (relativeBias) KeepsDY() bool    { return true }
func (relativeBias) Adds() bool       { return true }
