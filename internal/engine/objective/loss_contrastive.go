package objective

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/engine/layer"
	"github.com/lockstep-ml/lockstep/internal/engine/metric"
	"github.com/lockstep-ml/lockstep/internal/engine/record"
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Contrastive is the InfoNCE loss with in-batch negatives. A record has an anchor, a positive and any number of hard
// negatives. The model embeds each of these inputs, and each such application is called a tower (see towers.go in
// package graph). The positives and hard negatives of all B records of the global batch form the C candidates, and
// every anchor must pick its own positive among them:
//
//	anchors (B, dim)   candidates (C, dim)   both scaled to length 1
//	scores  (B, C) = scale * anchors · candidatesᵀ
//	loss    (B)    = cross entropy of the scores
//
// The workers gather all embeddings in one all-reduce, in lane order. Every worker then computes the whole score matrix
// and its gradient, and keeps the rows of its own records. This way a candidate receives the gradients from other
// workers' anchors without a second all-reduce, and no sum depends on which worker computes which lane. The price is
// 6*B*C*dim operations and two matrices of B*C numbers on every worker.
type Contrastive struct {
	towers, dim int
	scale       float32
	inputs      []int // inputs lists the feature index of the anchor, the positive and each hard negative.
	features    []record.Feature
	laneRecords int // laneRecords is the largest number of records that a lane (a slice of the batch) can have in one step.
}

// ContrastiveKind returns the catalogue entry of the contrastive loss: its job file fields, and how it is set up.
func ContrastiveKind() lossKind {
	return lossKind{
		Entry: schema.Entry{Name: "contrastive", Class: schema.ClassLoss,
			Summary: "InfoNCE loss on cosine similarities, for training embeddings without a target. The same model embeds each input of a record: the " +
				"anchor, the positive, and any further inputs as hard negatives. Each anchor must be closer to its own positive than to all other positives " +
				"and hard negatives in the global batch",
			Fields: []schema.Field{
				schema.Number("scale", 20, "multiplies the cosine similarities. It is the inverse of the temperature").Over(0).AtMost(1000).Nameless(),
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
			schema.Integer("k", 1, "the number of most similar candidates that count as a hit").AtLeast(1).Nameless()),
		Fit: func(s *LossSite, loss Loss) metric.Metric {
			if _, ok := loss.(Contrastive); !ok {
				s.Fail("retrieval_accuracy needs the contrastive loss, but the job has another loss; to measure a classifier, use accuracy")
			}
			return metric.Retrieval{K: s.Int("k")}
		},
	}
}

// Rows implements Loss.
func (l Contrastive) Rows() int { return 1 }

// Count implements Loss.
func (l Contrastive) Count() int { return 1 }

// recordWords returns the number of int32 words that one record takes in the all-reduce. They hold the record's weight
// and, for each of its inputs, a 64-bit hash and the embedding. The words of a lane are its record count followed by
// its records.
func (l Contrastive) recordWords() int { return 1 + l.towers*(2+l.dim) }
func (l Contrastive) laneWords() int   { return 1 + l.laneRecords*l.recordWords() }

// Values returns the approximate number of 32-bit values in a globalBatch, for memory estimates.
func (l Contrastive) Values(lanes int) float64 {
	records := float64(lanes * l.laneRecords)
	return float64(records * (float64(3*l.recordWords()) + float64(2*float64(l.towers-1)*records)))
}

// globalBatch holds the embeddings gathered from all workers, and the buffers for the contrastive loss. The rows are
// grouped by input: all anchors come first, then all positives, then the hard negatives. Candidate i is therefore the
// positive of anchor i.
type globalBatch struct {
	// words is the all-reduce buffer. For each lane (slice of the batch), it holds the record count and the encoded
	// records; see recordWords.
	words   []int32
	first   []int // first holds the index of each lane's first record in the global batch.
	records int

	weights, loss []float32 // weights and loss hold the weight and the loss of each record in the global batch.
	positives     []int32   // positives holds the correct candidate of each anchor, which is simply 0, 1, 2, and so on.
	hashes        []uint64  // hashes holds a hash of the input behind each embedding, which is used to detect duplicates.
	inverses      []float32 // inverses holds the reciprocal of the L2 norm of each embedding.
	// units holds the embeddings scaled to unit length, and dunits their gradient. Both have one row per embedding.
	units, dunits []float32
	// scores holds the scaled similarities, and dscores their gradient. Both have the shape (anchors, candidates).
	scores, dscores []float32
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

// Compute implements [Gatherer]. It takes part in an all-reduce, so it must run even on a worker without records. It
// applies the record weights itself, because the gradient of an embedding has contributions from the losses of all
// records.
//
// A record's weight scales only the loss of its own anchor. Whatever the weight, the record's other texts serve as
// negatives for the rest of the batch.
func (l Contrastive) Compute(p *LossPass) {
	v, eng := layer.ViewOf(p.Pass), p.Engine()
	if v.Room.Kept == nil { // Allocate the buffers on first use, because an executor that only predicts never needs them.
		v.Room.Kept = l.newGlobalBatch(v.Room.Lanes, v.Room.Arena)
	}
	g := v.Room.Kept.(*globalBatch)
	// Gather the embeddings of all workers.
	*v.Err = cmp.Or(*v.Err, l.write(p, g))
	v.Exchange(g.words)
	if *v.Err != nil || p.Rows() == 0 {
		return
	}
	l.read(eng, g)
	// Score every anchor against every candidate, and compute the cross-entropy.
	b, c := g.records, (l.towers-1)*g.records
	anchors, candidates, scores := g.units[:b*l.dim], g.units[b*l.dim:][:c*l.dim], g.scores[:b*c]
	eng.Gemm(scores, anchors, candidates, tensor.Gemm{M: b, N: c, K: l.dim, TransB: true})
	eng.Scale(scores, l.scale)
	g.maskDuplicates(c)
	eng.SoftmaxCrossEntropy(g.dscores[:b*c], g.loss[:b], scores, g.positives[:b], b, c)
	// Backpropagate to the normalized embeddings of the whole batch.
	if p.DX != nil {
		for i, w := range g.weights[:b] {
			eng.Scale(g.dscores[i*c:][:c], w*l.scale)
		}
		eng.Gemm(g.dunits[:b*l.dim], g.dscores[:b*c], candidates, tensor.Gemm{M: b, N: l.dim, K: c})
		eng.Gemm(g.dunits[b*l.dim:][:c*l.dim], g.dscores[:b*c], anchors, tensor.Gemm{M: c, N: l.dim, K: b, TransA: true})
	}
	// Keep only the results of the local records.
	for i, lane := range v.Batch.Lanes {
		from, to := p.Lane(i)
		for r := from; r < to; r++ {
			l.keep(p, g, r, g.first[lane]+r-from)
		}
	}
}

// write encodes the weights, input hashes and embeddings of the local records in g.words, for the all-reduce.
func (l Contrastive) write(p *LossPass, g *globalBatch) error {
	if l.towers < 2 {
		return errors.New("nn: contrastive compares an anchor with a positive, but the records have one input")
	}
	clear(g.words)
	batch := layer.ViewOf(p.Pass).Batch
	for i, lane := range batch.Lanes {
		from, to := p.Lane(i)
		if to-from > l.laneRecords {
			return fmt.Errorf("nn: lane %d has %d records, but Spec.GlobalBatch allows at most %d per lane with the contrastive loss", lane, to-from, l.laneRecords)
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

// unknownTextHash is the special hash for a text in which more than a quarter of the tokens are unknown. Different
// texts of that kind often have identical tokens, so they are never treated as duplicates.
const unknownTextHash = 1

// hashRecord returns a hash of the tokens or numbers of record r of a column.
func hashRecord(v record.Feature, c record.Column, r int) uint64 {
	from, to := r*shapes.Size(v.Shape), (r+1)*shapes.Size(v.Shape)
	if v.Variable {
		from, to = c.Offsets[r]*shapes.Size(v.Shape[1:]), c.Offsets[r+1]*shapes.Size(v.Shape[1:])
	}
	hash, unknown := uint64(to-from), 0
	for i := from; i < to; i++ {
		if v.Tokens > 0 {
			hash ^= uint64(c.I32[i]) << 32
			if slices.Contains(v.Unknown, c.I32[i]) {
				unknown++
			}
		} else {
			hash ^= uint64(math.Float32bits(c.F32[i])) << 32
		}
		hash = (hash ^ hash>>29) * 0x9e3779b97f4a7c15
	}
	if 4*unknown > to-from {
		return unknownTextHash
	}
	return hash
}

// read decodes the records of all lanes from g.words after the all-reduce, and normalizes their embeddings to unit
// length.
func (l Contrastive) read(eng *tensor.Engine, g *globalBatch) {
	// Clamp each lane's record count, because a faulty worker could send any value.
	count := func(lane int) int { return min(max(int(g.words[lane*l.laneWords()]), 0), l.laneRecords) }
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

// maskedScore replaces the score of an excluded candidate. It is so far below any real score that its softmax
// probability is 0.
const maskedScore = -1e6

// maskDuplicates excludes false negatives, which it detects by equal input hashes. For each anchor, it masks the
// candidates that equal the anchor or its positive, and the positives of identical anchors. It also masks empty
// negatives, which pad short lists of negatives and have the hash 0.
func (g *globalBatch) maskDuplicates(candidates int) {
	b := g.records
	same := func(x, y uint64) bool { return x == y && x != unknownTextHash }
	for i, anchor := range g.hashes[:b] {
		for j, hash := range g.hashes[b:][:candidates] {
			if j != i && (same(hash, anchor) || same(hash, g.hashes[b+i]) || j < b && same(g.hashes[j], anchor) || j >= b && hash == 0) {
				g.scores[i*candidates+j] = maskedScore
			}
		}
	}
}

// keep copies the loss and the gradient of record i of the global batch to local record r. For the retrieval metric, it
// also stores in p.Scratch[r] how many candidates rank ahead of the positive.
func (l Contrastive) keep(p *LossPass, g *globalBatch, r, i int) {
	c := (l.towers - 1) * g.records
	scores := g.scores[i*c:][:c]
	p.Loss[r], p.Scratch[r] = g.loss[i], 0
	for j, s := range scores {
		// Count a tie as a miss. Otherwise a model with constant embeddings would get a perfect score.
		if j != i && !(s < scores[i]) {
			p.Scratch[r]++
		}
	}
	// Backpropagate through the normalization of each embedding to unit length.
	for t := 0; p.DX != nil && t < l.towers; t++ {
		row := t*g.records + i
		dx, unit := p.DX[(r*l.towers+t)*l.dim:][:l.dim], g.units[row*l.dim:][:l.dim]
		copy(dx, g.dunits[row*l.dim:])
		p.Engine().Axpy(dx, -p.Engine().Dot(dx, unit), unit)
		p.Engine().Scale(dx, g.inverses[row])
	}
}
