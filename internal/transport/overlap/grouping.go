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
// sparse bucket, whose length changes. Packed buckets are rounded in blocks, so they form groups only with
// their neighbours in memory. Parts that are not packed can follow them in a group.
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

// part is a bucket or the statistics.
type part struct {
	words []int32 // nil for the buckets that are never grouped
	bits  int     // as in nn.Bucket
}

// partsOf returns the parts of a step.
func partsOf(l Learner) []part {
	var parts []part
	for _, b := range l.Buckets() {
		if b.Sparse {
			b.Int = nil
		}
		parts = append(parts, part{b.Int, b.Bits})
	}
	return append(parts, part{words: l.Stats()})
}

// groupsOf returns the grouping with at most size buckets in a group.
func groupsOf(size int, parts []part) Grouping {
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
func canGroup(group []part) bool {
	if slices.ContainsFunc(group, func(p part) bool { return len(p.words) == 0 }) {
		return false
	}
	packed, parts := splitPacked(group)
	if _, ok := adjacent(packed); !ok {
		return false
	}
	words := 0
	for _, p := range parts {
		if words += len(p.words); p.bits != 0 {
			return false
		}
	}
	_, ok := adjacent(parts)
	return ok || words <= maxCopiedWords
}

// splitPacked returns the first parts of a group as far as they are packed to the same width, and the rest.
func splitPacked(group []part) (packed, rest []part) {
	n := 0
	for n < len(group) && group[n].bits != 0 && group[n].bits == group[0].bits {
		n++
	}
	return group[:n], group[n:]
}

// adjacent returns the parts as one slice, if they follow each other in memory. Only the first may be empty.
func adjacent(parts []part) (all []int32, ok bool) {
	if len(parts) == 0 {
		return nil, true
	}
	all = parts[0].words
	for _, p := range parts[1:] {
		behind := all[len(all):cap(all)]
		if len(behind) < len(p.words) || &behind[0] != &p.words[0] {
			return nil, false
		}
		all = all[:len(all)+len(p.words)]
	}
	return all, true
}
