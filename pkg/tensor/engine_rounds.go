package tensor

// An operation with one part for each thread takes as long as its slowest thread, which may have
// started late or have a slower core. The others fall asleep meanwhile, and start late in the next
// operation. So the work of a thread may be cut into rounds: 1/2, 1/4, 1/8 and the rest. Parts are numbered
// round by round. Threads thus begin with large parts, which are efficient, and end at about the same time.

const maxRounds = 4

// roundsOf returns the number of rounds for work that may be cut into that many pieces. No round is then empty.
func (e *Engine) roundsOf(pieces int) int {
	n := 1
	for e.threads > 1 && n < maxRounds && pieces>>n > 0 {
		n++
	}
	return n
}

// round returns the piece of r for round i of n. Pieces are cut at multiples of unit from the beginning.
func (r interval) round(i, n, unit int) interval {
	if n == 1 { // a division takes as long as a small operation
		return r
	}
	units := pieceCount(r.len(), unit)
	begin := func(i int) int { return min(r.from+(units-units>>i)*unit, r.to) }
	if i == n-1 {
		return interval{begin(i), r.to}
	}
	return interval{begin(i), begin(i + 1)}
}

// part returns the piece of r for part i of an operation that has n rounds of that many cuts.
func (r interval) part(i, cuts, n int) interval { return r.piece(i%cuts, cuts).round(i/cuts, n, 1) }
