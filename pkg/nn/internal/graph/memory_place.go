package graph

import (
	"cmp"
	"slices"
	"sort"
)

// Place gives every block the lowest offset that is free throughout its lifetime, the largest
// block first.
//
// Source: Y. Pisarchyk, J. Lee, "Efficient Memory Management for Deep Neural Net Inference", 2020
// (greedy by size).
func (m *MemoryPlan) Place() {
	slices.SortStableFunc(m.Blocks, func(a, b *Block) int { return cmp.Compare(b.Size, a.Size) })
	end := m.backwardTime(0)
	tree := occupancy{periods: make([]period, 2*end+1)}
	for _, b := range m.Blocks {
		tree.conflicts, tree.updates = tree.conflicts[:0], tree.updates[:0]
		tree.visit(b, 0, 0, end)
		for before := -1; before < b.Offset; {
			before = b.Offset
			for _, used := range tree.conflicts {
				b.Offset = used.skip(b.Offset, b.Size)
			}
		}
		for _, used := range tree.updates {
			used.add(b.Offset, b.Offset+b.Size)
		}
		m.Size = max(m.Size, b.Offset+b.Size)
	}
}

// occupancy is a segment tree over time. A block is compared with a logarithmic number of its
// periods, instead of with all other blocks.
type occupancy struct {
	periods []period // in preorder
	// visit lists the memory that a block must avoid, and the sets that it joins.
	conflicts []extents
	updates   []*extents
}

// period holds the memory of the blocks that cover it but not its parent, and that of these and of
// all that cover a part of it.
type period struct{ whole, some extents }

// visit follows a block through period i, which lasts from first to last, inclusive.
func (t *occupancy) visit(b *Block, i, first, last int) {
	switch p, middle := &t.periods[i], (first+last)/2; {
	case b.last < first || last < b.first:
	case b.first <= first && last <= b.last:
		t.conflicts, t.updates = append(t.conflicts, p.some), append(t.updates, &p.some, &p.whole)
	default:
		t.conflicts, t.updates = append(t.conflicts, p.whole), append(t.updates, &p.some)
		t.visit(b, i+1, first, middle)
		t.visit(b, i+2*(middle-first+1), middle+1, last)
	}
}

// extents is a set of addresses: ascending ranges that do not touch each other.
type extents []extent

type extent struct{ from, to int }

// skip returns the lowest offset from a given one on at which size addresses are free.
func (e extents) skip(offset, size int) int {
	for i := sort.Search(len(e), func(i int) bool { return e[i].to > offset }); i < len(e) && e[i].from < offset+size; i++ {
		offset = e[i].to
	}
	return offset
}

func (e *extents) add(from, to int) {
	first := sort.Search(len(*e), func(i int) bool { return (*e)[i].to >= from })
	end := first
	for ; end < len(*e) && (*e)[end].from <= to; end++ {
		from, to = min(from, (*e)[end].from), max(to, (*e)[end].to)
	}
	*e = slices.Replace(*e, first, end, extent{from, to})
}
