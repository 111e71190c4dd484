package objective

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/layer"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/metric"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/record"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/schema"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Contrastive is InfoNCE with in-batch negatives. A record has an anchor, a positive and any number
// of hard negatives: see towers.go of package graph. The positives and hard negatives of all B records of the
// global batch are the C candidates, and every anchor must pick its own positive among them:
//
//	anchors (B, dim)   candidates (C, dim)   both scaled to length 1
//	scores  (B, C) = scale * anchors · candidatesᵀ
//	loss    (B)    = cross entropy of the scores
//
// The ranks gather all embeddings in one exchange, in the order of the lanes. Each then computes
// the whole matrix and its gradient, and keeps the rows of its own records. So the gradient of
// another rank's anchor reaches a candidate without a second exchange, and no sum depends on who
// has which lane. That costs every rank 6*B*C*dim operations, and B*C numbers twice.
type Contrastive struct {
	towers, dim int
	scale       float32
	inputs      []int // the feature of each tower
	features    []record.Feature
	laneRecords int // the most that a lane has in a step
}

// ContrastiveKind describes the contrastive loss.
func ContrastiveKind() lossKind {
	return lossKind{
		Entry: schema.Entry{Name: "contrastive", Class: schema.ClassLoss,
			Summary: "InfoNCE on cosine similarities, for embeddings. The model is applied to every input of a record, with shared weights; each anchor must be closer to " +
				"its positive than to the other positives and the hard negatives (all further inputs) of the global batch. There is no target",
			Fields: []schema.Field{
				schema.Number("scale", 20, "factor of the cosine similarities; the inverse of the temperature").Over(0).AtMost(1000).Nameless(),
				{Name: "anchor", Type: schema.TypeText, Default: "anchor", Summary: "the input with the query"},
				{Name: "positive", Type: schema.TypeText, Default: "positive", Summary: "the input that matches the anchor"},
			}},
		Fit: func(s *LossSite) Loss {
			towers := len(s.at.Towers)
			if len(s.Out) != 1 {
				s.Fail("contrastive needs one vector per input, but the model's output has %d axes; pool or flatten it", len(s.Out))
				return nil
			}
			return Contrastive{towers: towers, dim: s.Out[0] / towers, scale: float32(s.Float("scale")),
				laneRecords: s.at.LaneRecords, inputs: s.at.Towers, features: s.at.Features}
		},
	}
}

func retrievalKind() metricKind {
	return metricKind{
		higher: true,
		Entry: metricEntry("retrieval_accuracy", "with the contrastive loss: fraction of anchors whose positive is among the k most similar candidates of its global batch",
			schema.Integer("k", 1, "number of candidates that count").AtLeast(1).Nameless()),
		Fit: func(s *LossSite, loss Loss) metric.Metric {
			if _, ok := loss.(Contrastive); !ok {
				s.Fail("retrieval_accuracy needs the contrastive loss; use accuracy for classes")
			}
			return metric.Retrieval{K: s.Int("k")}
		},
	}
}

// Rows implements Loss.
func (l Contrastive) Rows() int { return 1 }

// Count implements Loss.
func (l Contrastive) Count() int { return 1 }

// recordWords returns the words of a record in the exchange: its weight, then for every tower the
// two halves of the hash of its input, and the embedding. A lane begins with its number of records.
func (l Contrastive) recordWords() int { return 1 + l.towers*(2+l.dim) }
func (l Contrastive) laneWords() int   { return 1 + l.laneRecords*l.recordWords() }

// Values counts the numbers of a globalBatch.
func (l Contrastive) Values(lanes int) float64 {
	records := float64(lanes * l.laneRecords)
	return float64(records * (float64(3*l.recordWords()) + float64(2*float64(l.towers-1)*records)))
}

// globalBatch holds the embeddings of all ranks. Its rows are tower by tower, so the anchors
// come first, and candidate i is the positive of anchor i.
type globalBatch struct {
	words   []int32 // (V, laneWords)
	first   []int   // (V): the first record of a lane
	records int

	weights, loss   []float32 // (B)
	positives       []int32   // (B): 0, 1, …
	hashes          []uint64  // (towers*B)
	inverses        []float32 // (towers*B), of the lengths of the embeddings
	units, dunits   []float32 // (towers*B, dim)
	scores, dscores []float32 // (B, C)
}

func (l Contrastive) newGlobalBatch(lanes int, mem *tensor.Arena) *globalBatch {
	records := lanes * l.laneRecords
	rows := l.towers * records
	g := &globalBatch{words: make([]int32, lanes*l.laneWords()), first: make([]int, lanes), positives: make([]int32, records),
		weights: mem.Float32(records), loss: mem.Float32(records), hashes: make([]uint64, rows), inverses: mem.Float32(rows),
		units: mem.Float32(rows * l.dim), dunits: mem.Float32(rows * l.dim),
		scores: mem.Float32(records * (rows - records)), dscores: mem.Float32(records * (rows - records))}
	for i := range g.positives {
		g.positives[i] = int32(i)
	}
	return g
}

// Compute also runs on a rank without records. It weights the gradient itself, because that of
// an embedding has parts from the losses of all records.
func (l Contrastive) Compute(p *LossPass) {
	v, eng := layer.ViewOf(p.Pass), p.Engine()
	if v.Room.Kept == nil { // executors that only predict never need it
		v.Room.Kept = l.newGlobalBatch(v.Room.Lanes, v.Room.Arena)
	}
	g := v.Room.Kept.(*globalBatch)
	*v.Err = cmp.Or(*v.Err, l.write(p, g))
	if v.Exchange(g.words); *v.Err != nil || p.Rows() == 0 {
		return
	}
	l.read(eng, g)
	b, c := g.records, (l.towers-1)*g.records
	anchors, candidates, scores := g.units[:b*l.dim], g.units[b*l.dim:][:c*l.dim], g.scores[:b*c]
	eng.Gemm(scores, anchors, candidates, tensor.Gemm{M: b, N: c, K: l.dim, TransB: true})
	eng.Scale(scores, l.scale)
	g.maskDuplicates(c)
	eng.SoftmaxCrossEntropy(g.dscores[:b*c], g.loss[:b], scores, g.positives[:b], b, c)
	if p.DX != nil {
		for i, w := range g.weights[:b] {
			eng.Scale(g.dscores[i*c:][:c], w*l.scale)
		}
		eng.Gemm(g.dunits[:b*l.dim], g.dscores[:b*c], candidates, tensor.Gemm{M: b, N: l.dim, K: c})
		eng.Gemm(g.dunits[b*l.dim:][:c*l.dim], g.dscores[:b*c], anchors, tensor.Gemm{M: c, N: l.dim, K: b, TransA: true})
	}
	for i, lane := range v.Batch.Lanes {
		from, to := p.Lane(i)
		for r := from; r < to; r++ {
			l.keep(p, g, r, g.first[lane]+r-from)
		}
	}
}

// write fills in the words of the local lanes.
func (l Contrastive) write(p *LossPass, g *globalBatch) error {
	if l.towers < 2 {
		return errors.New("nn: contrastive compares an anchor with a positive, but the records have one input")
	}
	clear(g.words)
	batch := layer.ViewOf(p.Pass).Batch
	for i, lane := range batch.Lanes {
		from, to := p.Lane(i)
		if to-from > l.laneRecords {
			return fmt.Errorf("nn: lane %d has %d records, but Spec.GlobalBatch allows contrastive %d", lane, to-from, l.laneRecords)
		}
		words := g.words[lane*l.laneWords():]
		words[0], words = int32(to-from), words[1:]
		for r := from; r < to; r++ {
			words[0], words = int32(math.Float32bits(p.Weight[r])), words[1:]
			for t, f := range l.inputs {
				hash := hashRecord(l.features[f], batch.Inputs[f], r)
				words[0], words[1], words = int32(hash), int32(hash>>32), words[2:]
				for j, v := range p.X[(r*l.towers+t)*l.dim:][:l.dim] {
					words[j] = int32(math.Float32bits(v))
				}
				words = words[l.dim:]
			}
		}
	}
	return nil
}

// unreadable is the hash of a text with more than a quarter of unknown tokens. Different texts of
// that kind often have equal tokens, so it is a duplicate of nothing.
const unreadable = 1

// hashRecord returns a hash of the tokens or numbers of record r of a column.
func hashRecord(v record.Feature, c record.Column, r int) uint64 {
	from, to := r*shapes.Size(v.Shape), (r+1)*shapes.Size(v.Shape)
	if v.Variable {
		from, to = c.Offsets[r]*shapes.Size(v.Shape[1:]), c.Offsets[r+1]*shapes.Size(v.Shape[1:])
	}
	hash, unknown := uint64(to-from), 0
	for i := from; i < to; i++ {
		if v.Tokens > 0 {
			if hash ^= uint64(c.I32[i]) << 32; slices.Contains(v.Unknown, c.I32[i]) {
				unknown++
			}
		} else {
			hash ^= uint64(math.Float32bits(c.F32[i])) << 32
		}
		hash = (hash ^ hash>>29) * 0x9e3779b97f4a7c15
	}
	if 4*unknown > to-from {
		return unreadable
	}
	return hash
}

// read takes the records of all lanes from the words, and scales their embeddings to length 1.
func (l Contrastive) read(eng *tensor.Engine, g *globalBatch) {
	count := func(lane int) int { return min(max(int(g.words[lane*l.laneWords()]), 0), l.laneRecords) } // a faulty rank may send anything
	g.records = 0
	for lane := range g.first {
		g.first[lane] = g.records
		g.records += count(lane)
	}
	for lane, first := range g.first {
		words := g.words[lane*l.laneWords()+1:]
		for r := first; r < first+count(lane); r++ {
			g.weights[r], words = math.Float32frombits(uint32(words[0])), words[1:]
			for row := r; row < l.towers*g.records; row += g.records {
				g.hashes[row], words = uint64(uint32(words[0]))|uint64(words[1])<<32, words[2:]
				unit := g.units[row*l.dim:][:l.dim]
				for j := range unit {
					unit[j] = math.Float32frombits(uint32(words[j]))
				}
				words = words[l.dim:]
				g.inverses[row] = 1 / float32(max(math.Sqrt(eng.SumSquares(unit)), 1e-12))
				eng.Scale(unit, g.inverses[row])
			}
		}
	}
}

// maskedScore is so far below every score that its probability is 0.
const maskedScore = -1e6

// maskDuplicates removes the false negatives that equal inputs give away: candidates that equal the
// anchor or its positive, and the positives of equal anchors. It also removes empty negatives, with
// which short lists are padded; their hash is 0.
func (g *globalBatch) maskDuplicates(candidates int) {
	b := g.records
	same := func(x, y uint64) bool { return x == y && x != unreadable }
	for i, anchor := range g.hashes[:b] {
		for j, hash := range g.hashes[b:][:candidates] {
			if j != i && (same(hash, anchor) || same(hash, g.hashes[b+i]) || j < b && same(g.hashes[j], anchor) || j >= b && hash == 0) {
				g.scores[i*candidates+j] = maskedScore
			}
		}
	}
}

// keep takes the results of record i of the global batch, which is local record r. It leaves the rank
// of the positive in Scratch.
func (l Contrastive) keep(p *LossPass, g *globalBatch, r, i int) {
	c := (l.towers - 1) * g.records
	scores := g.scores[i*c:][:c]
	p.Loss[r], p.Scratch[r] = g.loss[i], 0
	for j, s := range scores {
		if j != i && !(s < scores[i]) { // a tie is a miss, or constant embeddings would be perfect
			p.Scratch[r]++
		}
	}
	for t := 0; p.DX != nil && t < l.towers; t++ {
		row := t*g.records + i
		dx, unit := p.DX[(r*l.towers+t)*l.dim:][:l.dim], g.units[row*l.dim:][:l.dim]
		copy(dx, g.dunits[row*l.dim:])
		p.Engine().Axpy(dx, -p.Engine().Dot(dx, unit), unit)
		p.Engine().Scale(dx, g.inverses[row])
	}
}
