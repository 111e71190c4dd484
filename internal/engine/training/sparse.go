package training

import (
	"fmt"
	"math/bits"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/engine/graph"
	"github.com/lockstep-ml/lockstep/internal/engine/layer"
	"github.com/lockstep-ml/lockstep/internal/engine/record"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// sparseSums holds the gradients of large embedding tables. Such a gradient is zero except in the rows that the batch
// looks up, so only those rows are stored and sent. Time and traffic then grow with the batch, and not with the size of
// the tables.
//
// At the start of a step, the ranks all-gather the ids that their lanes look up. The gradient of a table consists of
// the union of these rows in ascending order, so it has the same layout on every rank. The sums of all tables form the
// last bucket of the all-reduce:
//
//	ids    | table 0: lane 0, lane 1, … | table 1: lane 0, lane 1, … |    id+1, or 0 if unused
//	sums   | rows of table 0 | rows of table 1 | padding |
type sparseSums struct {
	plan   *graph.Plan
	tables []sparseTable
	ids    []int32
	// The sums are resliced to the length that the current step needs. Their capacity is enough for the largest
	// possible step.
	ints   []int32   // the summed gradient rows, if the job adds gradients as integers (exact arithmetic)
	floats []float32 // the summed gradient rows, if the job adds gradients as floats (fast arithmetic)
}

// sparseTable is an embedding table whose gradient holds only the rows that a batch looks up.
type sparseTable struct {
	param   int
	readers []*graph.Node // the embedding layers that use the table
	// ids holds the ids that the batch looks up in this table, with a fixed number of entries for each lane (a slice of
	// the batch). It is a part of sparseSums.ids.
	ids  []int32
	rows []int32 // rows lists the distinct rows of the table that the batch looks up, in ascending order.
}

// newSparseSums allocates the sparse gradients of a plan. It returns nil if no table has a sparse gradient.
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
	// Do not allocate the sums from an arena. Its huge pages would make the whole capacity resident, even if steps use
	// only a part of it.
	if p.Spec.Exact {
		s.ints = make([]int32, 0, p.Updates().SparseSize())
	} else {
		s.floats = make([]float32, 0, p.Updates().SparseSize())
	}
	return s
}

// gather finds the rows of each embedding table that any rank looks up in this step. The given function is an
// all-reduce. If it is nil, b is taken to be the whole batch.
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

// collect fills s.ids with the ids that all lanes look up. Each rank writes only the entries of its own lanes, so
// summing the array over the ranks gathers all ids.
func (s *sparseSums) collect(b *record.Batch, share func(words []int32) error) error {
	if share == nil { // Without other ranks it does not matter which lane a record is in, so write all ids in one run.
		return s.write(b, 0, b.Len(), 0, s.plan.Spec.Lanes)
	}
	for i, lane := range b.Lanes {
		if err := s.write(b, b.Rows[i], b.Rows[i+1], lane, 1); err != nil {
			return err
		}
	}
	return share(s.ids)
}

// write stores the embedding ids that the records [first, end) of b look up. It writes them to the part of s.ids that
// is reserved for the lanes [lane, lane+lanes).
func (s *sparseSums) write(b *record.Batch, first, end, lane, lanes int) error {
	if most := lanes * s.plan.LaneRecords(); end-first > most {
		return fmt.Errorf("nn: a batch has %d records, but Spec.GlobalBatch allows at most %d", end-first, most)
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

// unite sets t.rows to the sorted, distinct ids of all lanes. It ignores ids beyond the size of the table. Only a
// faulty rank sends such an id, and the verification of steps is responsible for finding that rank.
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

// layOut gives each embedding table a zeroed gradient buffer for the rows that this step looks up. It stores the buffer
// in the table's entry of the given slice, through which layers add their gradients.
func (s *sparseSums) layOut(views []tensor.Grad) {
	at := 0
	for _, t := range s.tables {
		v, end := &views[t.param], at+len(t.rows)*s.plan.Params[t.param].Columns()
		v.Rows = t.rows
		if s.plan.Spec.Exact {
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

// padded rounds n up by at most an eighth, so that the buffer of sparse gradients has only a few different lengths.
// That matters because the all-reduce benchmarks its algorithms for every new length.
func padded(n int) int {
	unit := 1 << max(bits.Len(uint(n))-4, 0)
	return (n + unit - 1) / unit * unit
}

// bucket returns the sparse gradients of the current step as a bucket for the all-reduce.
func (s *sparseSums) bucket() Bucket {
	return Bucket{Int: s.ints, Float: s.floats, Sparse: true, Bits: bucketBits(s.plan)}
}
