package tensor

// This file balances the load among threads by splitting work into pieces of decreasing size.
//
// If each thread gets exactly one part, an operation takes as long as its slowest thread, which may have started late
// or may run on a slower core. The other threads fall asleep while they wait, and then start late in the next
// operation.
//
// Each thread's work can therefore be split into rounds of 1/2, 1/4, 1/8 and the remainder. Parts are numbered round by
// round. Threads begin with the large parts, which are efficient, and the small parts let them finish at about the same
// time.

const maxRounds = 4

// roundsOf returns the number of rounds in which to process one thread's work, for load balancing. Each round takes
// half of the remaining work. The argument is the largest number of pieces into which that work can be divided. It
// limits the result so that no round is empty.
func (e *Engine) roundsOf(pieces int) int {
	n := 1
	for e.threads > 1 && n < maxRounds && pieces>>n > 0 {
		n++
	}
	return n
}

// round splits the interval r into n rounds of decreasing size, and returns round i. Each round takes half of what
// remains, and the last round takes all of it. The start of each round, measured from r.from, is a multiple of the
// given unit.
func (r interval) round(i, n, unit int) interval {
	if n == 1 { // Skip the division in the common case, because it takes as long as a small operation.
		return r
	}
	units := pieceCount(r.len(), unit)
	begin := func(i int) int { return min(r.from+(units-units>>i)*unit, r.to) }
	if i == n-1 {
		return interval{begin(i), r.to}
	}
	return interval{begin(i), begin(i + 1)}
}

// part returns the subrange of r that parallel part i of an operation processes. The second argument is the number of
// equal ranges into which r is split first. For load balancing, each of those ranges is then split into n pieces of
// decreasing size.
func (r interval) part(i, cuts, n int) interval { return r.piece(i%cuts, cuts).round(i/cuts, n, 1) }
