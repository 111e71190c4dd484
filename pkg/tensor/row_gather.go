package tensor

import (
	"math"
	"slices"
)

// Gather sets row i of dst to row ids[i] of table (V, dim).
func (e *Engine) Gather(dst, table []float32, ids []int32, dim int) {
	n := volume("Gather", len(ids), dim)
	need("Gather", "dst", len(dst), n)
	apart("Gather", dst[:n], table)
	for i, id := range ids {
		copy(dst[i*dim:][:dim], table[int(id)*dim:][:dim])
	}
}

// GatherBF16 does what Gather does with a table of bfloat16, which it widens.
func (e *Engine) GatherBF16(dst []float32, table []uint16, ids []int32, dim int) {
	need("GatherBF16", "dst", len(dst), volume("GatherBF16", len(ids), dim))
	for i, id := range ids {
		e.pool.workers[0].widen(dst[i*dim:][:dim], table[int(id)*dim:][:dim])
	}
}

// ScatterAddLanes adds row i of dy to row ids[i] of the gradient of a table with size
// elements. It does so for each lane over its rows, ascending. Its cost grows with the
// rows of dy, not with the table.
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
	switch {
	case dst.Float != nil:
		for r := rows[0]; r < last; r++ {
			if row, ok := dst.row(ids[r]); ok {
				e.pool.workers[0].add(dst.Float[row*dim:][:dim], dy[r*dim:][:dim])
			}
		}
	case dst.Int != nil:
		for lane := range len(rows) - 1 {
			e.scatterLane(dst, lane, dy, e.sortByID(ids, rows[lane], rows[lane+1]), dim)
		}
	}
}

// row returns the index at which g holds row id of a table, and whether it holds that row.
func (g *Grad) row(id int32) (int, bool) {
	if g.Rows == nil {
		return int(id), true
	}
	return slices.BinarySearch(g.Rows, id)
}

// sortByID returns id<<32 | row for the rows from to to, ascending.
func (e *Engine) sortByID(ids []int32, from, to int) []uint64 {
	e.keys = e.keys[:0]
	for r := from; r < to; r++ {
		e.keys = append(e.keys, uint64(ids[r])<<32|uint64(r))
	}
	slices.Sort(e.keys)
	return e.keys
}

// scatterLane sums the rows of dy that share an id, and quantizes each sum. All other rows of
// the lane's gradient are zero, which changes neither the integers nor the maximum.
func (e *Engine) scatterLane(dst *Grad, lane int, dy []float32, keys []uint64, dim int) {
	w := e.pool.workers[0]
	e.lane = grow(e.lane, dim)
	for sum := e.lane[:dim]; len(keys) > 0; {
		clear(sum)
		id := keys[0] >> 32
		for ; len(keys) > 0 && keys[0]>>32 == id; keys = keys[1:] {
			w.add(sum, dy[int(uint32(keys[0]))*dim:][:dim])
		}
		if row, ok := dst.row(int32(id)); ok {
			e.addLaneAt(dst, lane, int(id)*dim, row*dim, sum)
		}
	}
}

// addLaneAt quantizes g, the gradient of a lane from element origin of the table on, and adds it to
// dst.Int from element at on. Random numbers depend on origin, so a sparse gradient equals a dense one.
func (e *Engine) addLaneAt(dst *Grad, lane, origin, at int, g []float32) {
	w, q := e.pool.workers[0], dst.Int[at:][:len(g)]
	rounds := dst.Round != nil && dst.Round.Deferred == nil
	if rounds {
		q = e.apart(dst, len(g), lane).Int
	} else if dst.Round != nil {
		q = dst.Round.Deferred[lane][at:][:len(g)]
	}
	dst.Max[lane] = math.Float32frombits(w.quantize(q, g, dst.Scale, math.Float32bits(dst.Max[lane])))
	if rounds {
		e.rounder.round(w, dst, lane, origin, dst.Int[at:], q)
	}
}
