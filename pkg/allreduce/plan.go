package allreduce

// ringHop describes the work of one rank in one round. It is plain data, so that a whole
// schedule can be printed and checked without a network.
type ringHop struct {
	Send   int  // Send is the index of the chunk that is sent to the right neighbour.
	Recv   int  // Recv is the index of the chunk that is received from the left neighbour.
	Reduce bool // If Reduce is true, the received chunk is added to the local one. Otherwise it overwrites it.
}

// planHops returns what the given rank sends and receives in each round of a ring all-reduce. There are 2*(size-1) rounds,
// so a ring with a single rank has none. planHops requires 0 <= rank < size.
func planHops(rank, size int) []ringHop {
	hops := make([]ringHop, 2*(size-1))
	for k := range hops {
		hops[k] = ringHop{
			Send:   mod(rank-k, size),
			Recv:   mod(rank-k-1, size),
			Reduce: k < size-1,
		}
	}
	return hops
}

// layout describes how a vector is split for a ring all-reduce. The vector is split into blocks, each block into one
// chunk per rank, and each chunk into segments of one message each.
//
// The blocks are pipelined through the ring without a pause. A rank can therefore forward each partial sum while it is
// still in the CPU cache, and one chunk in flight is enough to keep the links busy.
type layout struct {
	elements int
	size     int // number of chunks per block, which equals the number of ranks
	blocks   int
	segments int // number of segments per chunk
}

// newLayout splits a vector of n > 0 elements into messages, for a ring with the given number of ranks. The argument
// per limits the number of elements in a segment (one message), and window limits the number of segments in a chunk.
func newLayout(n, size, per, window int) layout {
	total := ceilDiv(ceilDiv(n, size), per)
	blocks := ceilDiv(total, window)
	return layout{elements: n, size: size, blocks: blocks, segments: ceilDiv(total, blocks)}
}

// bounds returns the range [lo, hi) of the vector that a segment covers. Some segments are empty if the vector has
// fewer elements than the layout has segments.
func (l layout) bounds(block, chunk, segment int) (lo, hi int) {
	lo, hi = part(0, l.elements, l.blocks, block)
	lo, hi = part(lo, hi, l.size, chunk)
	return part(lo, hi, l.segments, segment)
}

// part splits the range [lo, hi) into n consecutive parts and returns the bounds of part i. The lengths of the parts
// differ by at most one.
func part(lo, hi, n, i int) (int, int) {
	share, extra := (hi-lo)/n, (hi-lo)%n
	from := lo + i*share + min(i, extra)
	if i < extra {
		share++
	}
	return from, from + share
}

func ceilDiv(a, b int) int { return (a + b - 1) / b }

func mod(a, n int) int { return ((a % n) + n) % n }
