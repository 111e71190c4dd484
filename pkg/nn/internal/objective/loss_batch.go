package objective

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/autodiff"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/layer"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/schema"
)

// OfBatch is a composed loss that is any function of the B records of the global batch. It has two stages:
//
//	features (B, F) = each(output, target)   record by record, on the rank that has it
//	loss     (1)    = whole(features)        on every rank
//
// Between them the ranks gather the features in one exchange, in the order of the lanes. Each rank then differentiates
// whole, and keeps the rows of its own records, so no sum depends on who has which lane. Programs have
// fixed shapes: there is one for each B, or one that reads only the sum of the rows and so fits any B.
//
// Every record reports the loss of its batch, and gets B times its gradient, because the optimizer takes the mean.
type OfBatch struct {
	each        *autodiff.Program
	whole       map[int]*autodiff.Program // by B, or anySize
	features    int
	laneRecords int // the most that a lane has in a step
}

const (
	batchField = "batch"
	anySize    = 0
)

func batchSchema() schema.Field {
	return schema.Field{Name: batchField, Type: schema.TypeMappings,
		Summary: "with `like: raw`: a function of the whole global batch, such as Dice. `layers` then gives n numbers per record, gathered lane by lane, even with `shuffle: none`. " +
			"Training needs an entry for each batch size. Evaluation batches mix distant records; those without an entry are left out of the loss",
		Fields: []schema.Field{
			schema.Integer("records", anySize, "the size of the batch; 0 is any other").AtLeast(0),
			schema.Field{Name: "layers", Type: schema.TypeLayers, Summary: "operations that give the loss. They read `records`, the size, and `output`: " +
				"the gathered (records, n), or with `records: 0` their sum (n)"}.Needed(),
		}}
}

func fitOfBatch(s *LossSite) Loss {
	if s.Text(divisorField)+s.Text(reductionField) != "" || !s.at.Single {
		s.Fail("batch is for the only loss of a supervised job, and does its own reduction; remove outputs, recipe, divisor and reduction")
		return nil
	}
	l := OfBatch{whole: map[int]*autodiff.Program{}, laneRecords: s.at.LaneRecords}
	if l.each = s.compile(s.Nodes("layers"), atLeastVector(s.Out), atLeastVector(s.Target.Shape)); l.each == nil {
		return nil
	}
	l.features = shapes.Size(l.each.Shape)
	second := *s
	second.targetName = "records"
	for _, entry := range s.Mappings(batchField) {
		records, shape := entry.Int("records"), []int{l.features}
		if l.whole[records] != nil || records > math.MaxInt32/l.features {
			s.Fail("batch lists %d records twice, or they are too many to gather; remove that entry", records)
			return nil
		}
		if records != anySize {
			shape = []int{records, l.features}
		}
		if l.whole[records] = second.compile(entry.Nodes("layers"), shape, []int{1}); l.whole[records] == nil {
			return nil
		}
		if out := l.whole[records].Shape; shapes.Size(out) != 1 {
			s.Fail("the last layer of batch gives %s; expected one number, so end it with flatten and reduce", shapes.String(out))
			return nil
		}
	}
	return l
}

// Sizes returns the sizes of the batches for which the loss is defined, or nil if it is for all.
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

// FrameWork returns the size of Pass.Work.
func (l OfBatch) FrameWork() int {
	n := l.each.Work()
	for _, program := range l.whole {
		n = max(n, program.Work())
	}
	return n
}

// laneWords returns the words of a lane in the exchange: its number of records, then their features.
func (l OfBatch) laneWords() int { return 1 + l.laneRecords*l.features }

// Values implements Gatherer.
func (l OfBatch) Values(lanes int) float64 {
	return float64(5 * float64(lanes) * float64(l.laneWords()))
}

// gathered holds the features of all ranks.
type gathered struct {
	words   []int32 // (V, laneWords)
	first   []int   // (V): the first record of a lane
	records int

	own, dOwn  []float32 // (local records, F)
	all, dAll  []float32 // (B, F)
	size, loss [1]float32
}

// Compute implements Gatherer.
func (l OfBatch) Compute(p *LossPass) {
	v := layer.ViewOf(p.Pass)
	if v.Room.Kept == nil { // executors that only predict never need it
		lanes, mem := v.Room.Lanes, v.Room.Arena
		n := lanes * l.laneRecords * l.features
		v.Room.Kept = &gathered{words: make([]int32, lanes*l.laneWords()), first: make([]int, lanes),
			own: mem.Float32(n), dOwn: mem.Float32(n), all: mem.Float32(n), dAll: mem.Float32(n)}
	}
	g := v.Room.Kept.(*gathered)
	if *v.Err = cmp.Or(*v.Err, l.check(p)); *v.Err != nil {
		return
	}
	l.each.Forward(g.bindOwn(p))
	l.write(p, g)
	if v.Exchange(g.words); *v.Err != nil {
		return
	}
	switch l.read(g); {
	case g.records > 0 && cmp.Or(l.whole[g.records], l.whole[anySize]) == nil:
		if p.DX != nil {
			*v.Err = fmt.Errorf("nn: a batch has %d records, but the loss is defined only for %v; restore global_batch and the data, or write the job anew",
				g.records, l.Sizes())
		}
		clear(p.Loss)
		clear(p.Weight)
	case p.Rows() > 0:
		l.computeWhole(p, g)
		if p.Engine().Fill(p.Loss, g.loss[0]); p.DX != nil {
			l.backward(p, g)
		}
	}
}

// check reports local records that cannot be gathered.
func (l OfBatch) check(p *LossPass) error {
	for i := range p.LaneCount() {
		if from, to := p.Lane(i); to-from > l.laneRecords {
			return fmt.Errorf("nn: a lane has %d rows, but Spec.GlobalBatch allows a loss of the whole batch %d", to-from, l.laneRecords)
		}
	}
	for _, w := range p.Weight {
		if w != 1 {
			return fmt.Errorf("nn: a record has the weight %v, which a loss of the whole batch cannot apply; make the weights part of the target", w)
		}
	}
	return nil
}

// bindOwn returns the frame of the first stage.
func (g *gathered) bindOwn(p *LossPass) *autodiff.Frame {
	f := layer.ViewOf(p.Pass).NewFrame()
	f.Rows, f.X, f.Y, f.DY, f.DX = p.Rows(), append(f.X, p.X, p.Y), g.own, g.dOwn, append(f.DX, p.DX, nil)
	return f
}

// write fills in the words of the local lanes.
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

// read takes the records of all lanes from the words.
func (l OfBatch) read(g *gathered) {
	g.records = 0
	for lane := range g.first {
		words := g.words[lane*l.laneWords():]
		count := min(max(int(words[0]), 0), l.laneRecords) // a faulty rank may send anything
		for j, word := range words[1:][:count*l.features] {
			g.all[g.records*l.features+j] = math.Float32frombits(uint32(word))
		}
		g.first[lane], g.records = g.records, g.records+count
	}
}

// computeWhole sets g.loss and, in training, g.dAll.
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
	if program.Forward(f); p.DX == nil {
		return
	}
	program.Backward(f)
	for r := 1; summed && r < g.records; r++ {
		copy(g.dAll[r*n:], g.dAll[:n])
	}
}

// backward passes the rows of g.dAll that belong to local records through the first stage.
func (l OfBatch) backward(p *LossPass, g *gathered) {
	for i, lane := range layer.ViewOf(p.Pass).Batch.Lanes {
		from, to := p.Lane(i)
		copy(g.dOwn[from*l.features:to*l.features], g.dAll[g.first[lane]*l.features:])
	}
	l.each.Backward(g.bindOwn(p))
}
