package objective

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/autodiff"
	"github.com/lockstep-ml/lockstep/internal/engine/layer"
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
)

// OfBatch is a custom loss that can be any function of all B records of the global batch, such as the Dice loss. It has
// two stages:
//
//	features (B, F) = each(output, target)   record by record, on the worker that has the record
//	loss     (1)    = whole(features)        on every worker
//
// Between the stages, the workers gather the features of all records in one all-reduce, in lane order. Every worker
// then differentiates the second stage and keeps the gradient rows of its own records. No sum therefore depends on
// which worker computes which lane.
//
// Compiled programs have fixed shapes, so the second stage has a separate program for each batch size B. Alternatively,
// a program may read only the sum of the feature rows, and then works for any B.
//
// The optimizer averages over the records. To compensate, every record reports the loss of the entire batch, and its
// gradient is multiplied by B.
type OfBatch struct {
	each *autodiff.Program
	// whole holds the second stage of the loss, which maps the features of all records in a batch to one number. It has
	// one compiled program for each batch size. The key anySize is the fallback for all other sizes.
	whole       map[int]*autodiff.Program
	features    int
	laneRecords int // laneRecords is the largest number of records that a lane (a slice of the batch) can have in one step.
}

const (
	batchField = "batch"
	anySize    = 0
)

func batchSchema() schema.Field {
	return schema.Field{Name: batchField, Type: schema.TypeMappings,
		Summary: "for a loss with `like: raw` that depends on the whole global batch, such as Dice. The loss's `layers` then compute n numbers for " +
			"each record, and an entry of this list combines them into the loss of the batch. Every batch size that occurs in training needs an entry. " +
			"Evaluation batches do not consist of consecutive records, and those whose size has no entry are left out of the reported loss",
		Fields: []schema.Field{
			schema.Integer("records", anySize, "the batch size that this entry handles. An entry with 0 handles all other sizes").AtLeast(0),
			schema.Field{Name: "layers", Type: schema.TypeLayers, Summary: "the operations that compute the loss of the batch from `output` and from " +
				"`records`, the batch size. `output` has the shape (records, n), and its rows are ordered by lane (slice of the batch), even with `shuffle: " +
				"none`. In an entry with `records: 0`, `output` is the sum of those rows, of shape (n)"}.Needed(),
		}}
}

func fitOfBatch(s *LossSite) Loss {
	if s.Text(divisorField)+s.Text(reductionField) != "" || !s.at.Single {
		if !s.at.Single {
			s.Fail("a loss with the field `batch` must be the only loss of a supervised job; put it under `loss`, and remove `outputs` and " +
				"`recipe`")
		} else {
			s.Fail("`batch` cannot be combined with `divisor` or `reduction`, because it already computes the loss of the whole batch; " +
				"remove `divisor` and `reduction`")
		}
		return nil
	}
	l := OfBatch{whole: map[int]*autodiff.Program{}, laneRecords: s.at.LaneRecords}
	l.each = s.compile(s.Nodes("layers"), atLeastVector(s.Out), atLeastVector(s.Target.Shape))
	if l.each == nil {
		return nil
	}
	l.features = shapes.Size(l.each.Shape)
	second := *s
	second.targetName = "records"
	for _, entry := range s.Mappings(batchField) {
		records, shape := entry.Int("records"), []int{l.features}
		if l.whole[records] != nil || records > math.MaxInt32/l.features {
			if l.whole[records] != nil {
				s.Fail("`batch` has two entries with records: %d; remove one of them", records)
			} else {
				s.Fail("`batch` has an entry with records: %d, but that batch size is too large; remove the entry", records)
			}
			return nil
		}
		if records != anySize {
			shape = []int{records, l.features}
		}
		l.whole[records] = second.compile(entry.Nodes("layers"), shape, []int{1})
		if l.whole[records] == nil {
			return nil
		}
		if out := l.whole[records].Shape; shapes.Size(out) != 1 {
			s.Fail("the layers under `batch` must output a single number, but they output the shape %s; end them with flatten and reduce",
				shapes.String(out))
			return nil
		}
	}
	return l
}

// Sizes returns the batch sizes for which the loss is defined, or nil if it is defined for every size.
func (l OfBatch) Sizes() []int {
	if l.whole[anySize] != nil {
		return nil
	}
	return slices.Sorted(maps.Keys(l.whole))
}

// Rows implements Loss.
func (OfBatch) Rows() int { return 1 }

// Count implements Loss.
func (OfBatch) Count() int { return 1 }

// FrameWork returns the number of elements that the loss needs in Pass.Work.
func (l OfBatch) FrameWork() int {
	n := l.each.Work()
	for _, program := range l.whole {
		n = max(n, program.Work())
	}
	return n
}

// laneWords returns the number of int32 words that each lane contributes to the all-reduce: its record count, followed
// by the features of its records.
func (l OfBatch) laneWords() int { return 1 + l.laneRecords*l.features }

// Values implements Gatherer.
func (l OfBatch) Values(lanes int) float64 {
	return float64(5 * float64(lanes) * float64(l.laneWords()))
}

// gathered holds the buffers of a loss over the whole batch (OfBatch). They include the per-record features that the
// loss gathers from all workers.
type gathered struct {
	// words is the all-reduce buffer. For each lane (slice of the batch), it holds the record count and the features of
	// the records.
	words   []int32
	first   []int // first holds the index of each lane's first record in the global batch.
	records int

	// own holds the features of this worker's records, and dOwn their gradient. Both have one row per local record.
	own, dOwn []float32
	// all holds the features of all records in the global batch, and dAll their gradient. Both have one row per record.
	all, dAll  []float32
	size, loss [1]float32
}

// Compute implements Gatherer.
func (l OfBatch) Compute(p *LossPass) {
	v := layer.ViewOf(p.Pass)
	if v.Room.Kept == nil { // Allocate the buffers on first use, because an executor that only predicts never needs them.
		lanes, mem := v.Room.Lanes, v.Room.Arena
		n := lanes * l.laneRecords * l.features
		v.Room.Kept = &gathered{words: make([]int32, lanes*l.laneWords()), first: make([]int, lanes),
			own: mem.Float32(n), dOwn: mem.Float32(n), all: mem.Float32(n), dAll: mem.Float32(n)}
	}
	g := v.Room.Kept.(*gathered)
	*v.Err = cmp.Or(*v.Err, l.check(p))
	if *v.Err != nil {
		return
	}
	// Compute the features of the local records, and gather the features of all workers.
	l.each.Forward(g.bindOwn(p))
	l.write(p, g)
	v.Exchange(g.words)
	if *v.Err != nil {
		return
	}
	l.read(g)
	switch {
	case g.records > 0 && cmp.Or(l.whole[g.records], l.whole[anySize]) == nil:
		// The loss is not defined for this batch size. That is an error in training. Evaluation leaves the batch out of
		// the loss.
		if p.DX != nil {
			*v.Err = fmt.Errorf("nn: a batch has %d records, but the custom loss supports only the batch sizes %v. Restore the original "+
				"global_batch and data, or create the job again",
				g.records, l.Sizes())
		}
		clear(p.Loss)
		clear(p.Weight)
	case p.Rows() > 0:
		l.computeWhole(p, g)
		p.Engine().Fill(p.Loss, g.loss[0])
		if p.DX != nil {
			l.backward(p, g)
		}
	}
}

// check returns an error if the loss cannot handle the local records, because a lane has too many or because a record
// has a weight other than 1.
func (l OfBatch) check(p *LossPass) error {
	for i := range p.LaneCount() {
		if from, to := p.Lane(i); to-from > l.laneRecords {
			return fmt.Errorf("nn: a lane has %d rows, but with a loss over the whole batch, Spec.GlobalBatch allows at most %d per lane", to-from, l.laneRecords)
		}
	}
	for _, w := range p.Weight {
		if w != 1 {
			return fmt.Errorf("nn: a loss over the whole batch does not support sample weights, but a record has the weight %v; pass the "+
				"weights as part of the target instead", w)
		}
	}
	return nil
}

// bindOwn returns the autodiff frame for the per-record stage of the loss, which computes the features of the local
// records.
func (g *gathered) bindOwn(p *LossPass) *autodiff.Frame {
	f := layer.ViewOf(p.Pass).NewFrame()
	f.Rows, f.X, f.Y, f.DY, f.DX = p.Rows(), append(f.X, p.X, p.Y), g.own, g.dOwn, append(f.DX, p.DX, nil)
	return f
}

// write encodes the record counts and features of the local lanes in g.words, for the all-reduce.
func (l OfBatch) write(p *LossPass, g *gathered) {
	clear(g.words)
	for i, lane := range layer.ViewOf(p.Pass).Batch.Lanes {
		from, to := p.Lane(i)
		words := g.words[lane*l.laneWords():]
		words[0] = int32(to - from)
		for j, x := range g.own[from*l.features : to*l.features] {
			words[1+j] = int32(math.Float32bits(x))
		}
	}
}

// read decodes the features of all lanes from g.words into g.all, after the all-reduce.
func (l OfBatch) read(g *gathered) {
	g.records = 0
	for lane := range g.first {
		words := g.words[lane*l.laneWords():]
		count := min(max(int(words[0]), 0), l.laneRecords) // Clamp the count, because a faulty worker could send any value.
		for j, word := range words[1:][:count*l.features] {
			g.all[g.records*l.features+j] = math.Float32frombits(uint32(word))
		}
		g.first[lane], g.records = g.records, g.records+count
	}
}

// computeWhole computes the loss of the global batch in g.loss. In training, it also computes the gradient of all
// features in g.dAll.
func (l OfBatch) computeWhole(p *LossPass, g *gathered) {
	program, n := l.whole[g.records], l.features
	summed := program == nil
	if summed {
		program = l.whole[anySize]
		for j := range n {
			sum := 0.0
			for r := range g.records {
				sum += float64(g.all[r*n+j])
			}
			g.all[j] = float32(sum)
		}
	}
	g.size[0] = float32(g.records)
	f := layer.ViewOf(p.Pass).NewFrame()
	f.Rows, f.X, f.Y, f.DY, f.DX = 1, append(f.X, g.all, g.size[:]), g.loss[:], g.size[:], append(f.DX, g.dAll, nil)
	program.Forward(f)
	if p.DX == nil {
		return
	}
	program.Backward(f)
	for r := 1; summed && r < g.records; r++ {
		copy(g.dAll[r*n:], g.dAll[:n])
	}
}

// backward computes p.DX, the gradient of the network's output. It takes the gradients of this worker's per-record
// features from g.dAll, and backpropagates them through the program that computed those features.
func (l OfBatch) backward(p *LossPass, g *gathered) {
	for i, lane := range layer.ViewOf(p.Pass).Batch.Lanes {
		from, to := p.Lane(i)
		copy(g.dOwn[from*l.features:to*l.features], g.dAll[g.first[lane]*l.features:])
	}
	l.each.Backward(g.bindOwn(p))
}
