package overlap

import "slices"

// Grouping divides the parts of a step, which are its buckets and then its statistics, into
// groups that are each summed at once. Element i is true if a group ends with part i.
type Grouping []bool

// maxCopiedWords is the largest number of words in a group whose parts are not adjacent in memory, and
// must therefore be copied: 8 MiB.
const maxCopiedWords = 2 << 20

// Groupings returns the groupings that a Pipeline tries. In the first, every part is summed by
// itself. The others have groups of 1, 2, 4 … buckets, and the statistics join the last group.
//
// Buckets of floats are never grouped, because their sums would then depend on the choice. Nor is a
// sparse bucket, whose length changes.
func Groupings(l Learner) []Grouping {
	parts := partsOf(l)
	all := []Grouping{slices.Repeat(Grouping{true}, len(parts))}
	for size := 1; size < 2*len(parts); size *= 2 {
		if g := groupsOf(size, parts); !slices.Equal(g, all[len(all)-1]) {
			all = append(all, g)
		}
	}
	return all
}

// partsOf returns the words of every part of a step, and nil for the buckets that are never grouped.
func partsOf(l Learner) [][]int32 {
	var parts [][]int32
	for _, b := range l.Buckets() {
		if b.Sparse {
			b.Int = nil
		}
		parts = append(parts, b.Int)
	}
	return append(parts, l.Stats())
}

// groupsOf returns the grouping with at most size buckets in a group.
func groupsOf(size int, parts [][]int32) Grouping {
	g, stats := make(Grouping, len(parts)), len(parts)-1
	for from, next := 0, 1; next <= stats; next++ {
		if full := next-from == size && next != stats; full || !canGroup(parts[from:next+1]) {
			g[next-1], from = true, next
		}
	}
	g[stats] = true
	return g
}

// canGroup reports whether parts can be summed at once.
func canGroup(parts [][]int32) bool {
	words := 0
	for _, p := range parts {
		if len(p) == 0 {
			return false
		}
		words += len(p)
	}
	_, ok := adjacent(parts)
	return ok || words <= maxCopiedWords
}

// adjacent returns the parts as one slice, if they follow each other in memory.
func adjacent(parts [][]int32) (all []int32, ok bool) {
	all = parts[0]
	for _, p := range parts[1:] {
		behind := all[len(all):cap(all)]
		if len(behind) < len(p) || &behind[0] != &p[0] {
			return nil, false
		}
		all = all[:len(all)+len(p)]
	}
	return all, true
}
