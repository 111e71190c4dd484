package graph

import (
	"cmp"
	"slices"
	"sort"
)

// Place assigns an offset in the arena to every memory block. It takes the blocks from the largest to the smallest, and
// gives each the lowest offset that is free throughout the block's lifetime.
//
// Source: Y. Pisarchyk, J. Lee, "Efficient Memory Management for Deep Neural Net Inference", 2020 (greedy by size).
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

// occupancy is a segment tree over time that records which addresses are in use. With it, a block is checked against a
// logarithmic number of time periods instead of against all other blocks.
type occupancy struct {
	periods []period // periods holds the nodes of the segment tree, in preorder.
	// The method visit collects these sets of addresses for the block that is being placed. The block must not overlap
	// any set in conflicts. Its own addresses must afterwards be added to every set in updates.
	conflicts []extents
	updates   []*extents
}

// period is a node of the segment tree, and stands for an interval of time. It records two sets of memory addresses:
//
//   - whole: the addresses of the blocks that are live during this entire interval, but not during the entire
//     interval of the parent node.
//   - some: the same addresses, and also those of the blocks in descendant nodes, which are live for only a part of
//     the interval.
type period struct{ whole, some extents }

// visit descends into node i of the segment tree, which spans the time interval [first, last]. It collects the sets of
// addresses that block b must avoid (conflicts), and the sets to which its addresses must be added (updates).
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

// extents is a set of addresses, stored as sorted ranges that neither overlap nor touch.
type extents []extent

type extent struct{ from, to int }

// skip returns the lowest offset, not below the given one, at which a free range of the given size begins.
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
