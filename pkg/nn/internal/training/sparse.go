package training

import (
	"fmt"
	"math/bits"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/nn/internal/graph"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/layer"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/record"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// sparseSums holds the gradients of the sparse tables. At the start of a step the ranks all-gather
// the ids that their lanes look up. The gradient of a table then consists of the union of these rows,
// in ascending order, so it has the same layout on every rank. All tables share the last bucket:
//
//	ids    | table 0: lane 0, lane 1, … | table 1: lane 0, lane 1, … |    id+1, or 0 if unused
//	sums   | rows of table 0 | rows of table 1 | padding |
//
// Time and traffic grow with the batch, not with the tables.
type sparseSums struct {
	plan   *graph.Plan
	tables []sparseTable
	ids    []int32
	// The length of the sums is that of the current step; their capacity that of the largest.
	ints   []int32   // exact arithmetic
	floats []float32 // fast arithmetic
}

// sparseTable is one parameter with a sparse gradient.
type sparseTable struct {
	param   int
	readers []*graph.Node // embedding layers
	ids     []int32       // (V, lookups), a part of sparseSums.ids
	rows    []int32       // the union of ids, ascending
}

// newSparseSums returns nil if the plan has no sparse table.
func newSparseSums(p *graph.Plan) *sparseSums {
	s, words := &sparseSums{plan: p}, 0
	for _, j := range p.Order {
		words += p.Spec.Lanes * p.Params[j].Lookups
	}
	if words == 0 {
		return nil
	}
	s.ids = make([]int32, words)
	free := s.ids
	for _, j := range p.Order {
		if n := p.Spec.Lanes * p.Params[j].Lookups; n > 0 {
			t := sparseTable{param: j, ids: free[:n], rows: make([]int32, 0, n)}
			for i := range p.Nodes {
				if slices.Contains(p.Nodes[i].ParamIndices, j) {
					t.readers = append(t.readers, &p.Nodes[i])
				}
			}
			s.tables, free = append(s.tables, t), free[n:]
		}
	}
	// Not from an arena, whose large pages would make all of the capacity resident.
	if p.Spec.Exact {
		s.ints = make([]int32, 0, p.Updates().SparseSize())
	} else {
		s.floats = make([]float32, 0, p.Updates().SparseSize())
	}
	return s
}

// gather finds the rows that the global batch looks up. share sums words over the ranks; if it is
// nil, the global batch is b.
func (s *sparseSums) gather(b *record.Batch, share func(words []int32) error) error {
	clear(s.ids)
	if err := s.collect(b, share); err != nil {
		return err
	}
	for k := range s.tables {
		s.tables[k].unite(s.plan.Params[s.tables[k].param].Shape[0])
	}
	return nil
}

// collect fills in the ids of the global batch.
func (s *sparseSums) collect(b *record.Batch, share func(words []int32) error) error {
	if share == nil { // it does not matter how the lanes divide the records
		return s.write(b, 0, b.Len(), 0, s.plan.Spec.Lanes)
	}
	for i, lane := range b.Lanes {
		if err := s.write(b, b.Rows[i], b.Rows[i+1], lane, 1); err != nil {
			return err
		}
	}
	return share(s.ids)
}

// write puts the ids of records first to end, exclusive, in the room of some lanes, from lane on.
func (s *sparseSums) write(b *record.Batch, first, end, lane, lanes int) error {
	if most := lanes * s.plan.LaneRecords(); end-first > most {
		return fmt.Errorf("nn: a batch has %d records where Spec.GlobalBatch allows %d", end-first, most)
	}
	for k := range s.tables {
		s.tables[k].write(s.plan, b, first, end, lane)
	}
	return nil
}

func (t *sparseTable) write(p *graph.Plan, b *record.Batch, first, end, lane int) {
	ids := t.ids[lane*p.Params[t.param].Lookups:][:0]
	for _, n := range t.readers {
		l, v := n.Layer.(layer.Embedding), &p.Values[n.In[0]]
		c, from, to := b.Input(v.Feature), first, end
		if v.Variable {
			from, to = c.Offsets[from], c.Offsets[to]
		}
		tokens, stride := c.I32[from*l.Columns:to*l.Columns], l.Columns/l.Each
		for at := max(l.Column, 0); at < len(tokens); at += stride {
			ids = append(ids, tokens[at]+1)
		}
	}
}

// unite sets the rows from the ids of all lanes. Only a faulty rank sends an id beyond the table's
// size; it is left out, and verification finds the rank.
func (t *sparseTable) unite(size int) {
	t.rows = t.rows[:0]
	for _, id := range t.ids {
		if id > 0 && int(id) <= size {
			t.rows = append(t.rows, id-1)
		}
	}
	slices.Sort(t.rows)
	t.rows = slices.Compact(t.rows)
}

// layOut gives every table zeroed sums for its rows, in its element of views.
func (s *sparseSums) layOut(views []tensor.Grad) {
	at := 0
	for _, t := range s.tables {
		v, end := &views[t.param], at+len(t.rows)*s.plan.Params[t.param].Columns()
		if v.Rows = t.rows; s.plan.Spec.Exact {
			v.Int = s.ints[at:end]
		} else {
			v.Float = s.floats[at:end]
		}
		at = end
	}
	if s.plan.Spec.Exact {
		s.ints = s.ints[:min(padded(at), cap(s.ints))]
	} else {
		s.floats = s.floats[:min(padded(at), cap(s.floats))]
	}
	clear(s.ints)
	clear(s.floats)
}

// padded rounds n up by at most an eighth, to one of few lengths: the ring times its algorithms for
// each length that it sees.
func padded(n int) int {
	unit := 1 << max(bits.Len(uint(n))-4, 0)
	return (n + unit - 1) / unit * unit
}

// bucket returns what the ranks sum in the current step.
func (s *sparseSums) bucket() Bucket {
	return Bucket{Int: s.ints, Float: s.floats, Sparse: true, Bits: bucketBits(s.plan)}
}
