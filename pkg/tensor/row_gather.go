package tensor

import "slices"

// Gather looks up embeddings: it sets row i of dst to row ids[i] of table. Each row has dim elements.
func (e *Engine) Gather(dst, table []float32, ids []int32, dim int) {
	n := volume("Gather", len(ids), dim)
	need("Gather", "dst", len(dst), n)
	apart("Gather", dst[:n], table)
	e.gather(gatherJob{dst: dst, table: table, ids: ids, dim: dim})
}

// GatherBF16 is like Gather, but reads a bfloat16 table and converts the rows to float32.
func (e *Engine) GatherBF16(dst []float32, table []uint16, ids []int32, dim int) {
	need("GatherBF16", "dst", len(dst), volume("GatherBF16", len(ids), dim))
	e.gather(gatherJob{dst: dst, bf16: table, ids: ids, dim: dim})
}

// gatherJob looks up rows in a float32 or bfloat16 table. Threads divide the ids.
type gatherJob struct {
	dst, table []float32
	bf16       []uint16
	ids        []int32
	dim, parts int
}

func (e *Engine) gather(j gatherJob) {
	j.parts = threadsFor(len(j.ids)*j.dim, e.k.eachPart, min(e.threads, len(j.ids)))
	e.gatherJob = j
	e.pool.run(&e.gatherJob, j.parts)
	e.gatherJob = gatherJob{}
}

func (j *gatherJob) part(w *worker, part int) {
	run := interval{0, len(j.ids)}.piece(part, j.parts)
	for i := run.from; i < run.to; i++ {
		if dst, at := j.dst[i*j.dim:][:j.dim], int(j.ids[i])*j.dim; j.bf16 != nil {
			w.widen(dst, j.bf16[at:][:j.dim])
		} else {
			copy(dst, j.table[at:][:j.dim])
		}
	}
}

// ScatterAddLanes accumulates the gradient of an embedding table. The table has size elements in total, and dim
// elements per row. Row i of dy is added to row ids[i] of dst.
//
// The batch is divided into lanes (fixed slices). Lane l has the rows rows[l] to rows[l+1] of dy, which are added in
// ascending order. The cost depends on the size of dy, not on the size of the table.
func (e *Engine) ScatterAddLanes(dst *Grad, dy []float32, ids []int32, dim, size int, rows []int) {
	last := laneRows("ScatterAddLanes", rows)
	n := volume("ScatterAddLanes", last, dim)
	need("ScatterAddLanes", "dy", len(dy), n)
	need("ScatterAddLanes", "ids", len(ids), last)
	held := volume("ScatterAddLanes", size)
	if dst.Rows != nil {
		held = volume("ScatterAddLanes", len(dst.Rows), dim)
	}
	dst.check("ScatterAddLanes", held, len(rows)-1, dy[:n])
	for _, id := range ids[rows[0]:last] {
		if id < 0 || (int(id)+1)*dim > size {
			fail("ScatterAddLanes", "the table has no row %d", id)
		}
	}
	if dst.none() {
		return
	}
	j := &e.scatterJob
	*j = scatterJob{e.adder(dst), dy, ids, rows, dim, threadsFor((last-rows[0])*dim, e.k.eachPart, e.threads)}
	e.runLanes(j, j.parts, dst.maxima(len(rows)-1))
	*j = scatterJob{}
}

// row returns the index at which the gradient g stores the embedding with the given id. It returns false if g is sparse
// and does not contain that embedding's row.
func (g *Grad) row(id int32) (int, bool) {
	if g.Rows == nil {
		return int(id), true
	}
	return slices.BinarySearch(g.Rows, id)
}

// scatterJob adds rows of dy to the gradient of an embedding table. The ids are assigned to parallel parts by a hash,
// so that no two threads write the same row.
type scatterJob struct {
	dst        laneAdder
	dy         []float32
	ids        []int32
	rows       []int
	dim, parts int
}

func (j *scatterJob) part(w *worker, part int) {
	for lane := range len(j.rows) - 1 {
		w.keys = slices.Grow(w.keys[:0], j.rows[lane+1]-j.rows[lane])
		for r := j.rows[lane]; r < j.rows[lane+1]; r++ {
			const golden = 0x9e3779b9 // Fibonacci hashing spreads both consecutive and evenly spaced ids over the parts.
			if id := uint32(j.ids[r]); int(uint64(id*golden)*uint64(j.parts)>>32) == part {
				w.keys = append(w.keys, uint64(id)<<32|uint64(r))
			}
		}
		if j.dst.Int != nil {
			j.addLane(w, lane, w.keys)
			continue
		}
		for _, key := range w.keys {
			if row, ok := j.dst.row(int32(key >> 32)); ok {
				w.add(j.dst.Float[row*j.dim:][:j.dim], j.term(key))
			}
		}
	}
}

// term returns the row of the output gradient dy whose index is stored in the low 32 bits of key. The high 32 bits hold
// the embedding id.
func (j *scatterJob) term(key uint64) []float32 { return j.dy[int(uint32(key))*j.dim:][:j.dim] }

// addLane adds one lane's gradient to an integer gradient. It sums the rows of dy that have the same id, and quantizes
// each sum. The table rows that no id refers to have a zero gradient, so skipping them changes neither the integers nor
// the maximum.
func (j *scatterJob) addLane(w *worker, lane int, keys []uint64) {
	slices.Sort(keys)
	w.sum = grow(w.sum, j.dim)
	for sum, top := w.sum[:j.dim], &w.tops[lane*laneWidth]; len(keys) > 0; {
		clear(sum)
		id := keys[0] >> 32
		for ; len(keys) > 0 && keys[0]>>32 == id; keys = keys[1:] {
			w.add(sum, j.term(keys[0]))
		}
		if row, ok := j.dst.row(int32(id)); ok {
			*top = j.dst.add(w, lane, int(id)*j.dim, row*j.dim, sum, *top)
		}
	}
}
