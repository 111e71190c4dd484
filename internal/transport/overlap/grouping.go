package overlap

import "slices"

// Grouping describes which data of a step are all-reduced together. The parts of a step are its gradient buckets,
// followed by its statistics. Each group of consecutive parts takes one all-reduce. Element i is true if part i is the
// last of its group.
type Grouping []bool

// maxCopiedWords limits the size of a group of buckets that must be copied into one buffer because they are not
// adjacent in memory. It counts 32-bit words, and equals 8 MiB.
const maxCopiedWords = 2 << 20

// Groupings returns the ways to combine gradient buckets into all-reduces that a Pipeline tries. In the first, each
// bucket and the step's statistics get an all-reduce of their own. The others combine 1, 2, 4 … buckets per all-reduce,
// and add the statistics to the last group.
//
// Float buckets are never grouped, because their sums would then depend on the chosen grouping. Sparse buckets are
// never grouped either, because their length changes. Quantized buckets are rounded in blocks, so they can only be
// grouped with their neighbors in memory. Unquantized data may follow them in the same group.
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

// part is one piece of data that a step all-reduces: either a gradient bucket or the step's statistics.
type part struct {
	words []int32 // words holds the part's values. It is nil for float and sparse buckets, which are never grouped.
	bits  int     // bits is the width to which the values are quantized for transport, or 0 if they are not quantized.
}

// partsOf returns the learner's gradient buckets, followed by its statistics.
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

// groupsOf divides the gradient buckets into groups that each share one all-reduce. The first argument is the maximum
// number of buckets per group.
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

// canGroup reports whether the given gradient buckets and statistics can be combined into one all-reduce.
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
		words += len(p.words)
		if p.bits != 0 {
			return false
		}
	}
	_, ok := adjacent(parts)
	return ok || words <= maxCopiedWords
}

// splitPacked splits the vectors that share one all-reduce in two: the leading vectors that are quantized to the same
// bit width, and the remaining ones.
func splitPacked(group []part) (packed, rest []part) {
	n := 0
	for n < len(group) && group[n].bits != 0 && group[n].bits == group[0].bits {
		n++
	}
	return group[:n], group[n:]
}

// adjacent returns a single slice that covers all parts, if they are contiguous in memory. Only the first part may be
// empty.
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
