package allreduce

import (
	"context"
	"math"
	"time"
)

// selector chooses how each vector of integers is summed. Besides the plain ring there is one
// alternative for short vectors (shortcuts.go) and one for long vectors (stripes.go). The ranks
// time both algorithms with the first vectors of each length, and all keep the alternative if it saves
// at least 5 %. Sums of integers do not depend on their order, so the choice changes no bit.
type selector struct {
	conn                 *Conn // of the ring
	short, long          alternative
	shortcuts            *route         // nil unless all ranks are connected
	stripes              *stripes       // likewise
	striping             *striping      // nil unless packed sums may use them
	meshAsked            bool           // the ranks have decided whether to make a mesh of the shortcuts
	trials, packedTrials map[int]*trial // by the length of the vector
	gatherTrials         map[int]*trial
}

// alternative is an algorithm that needs further connections.
type alternative struct {
	asked bool // the ranks have decided whether to connect it
	// sum is nil unless all ranks are connected.
	sum func(ctx context.Context, r *Ring, v []int32) error
}

// trial compares both algorithms for vectors of one length.
type trial struct {
	sums      int              // that were timed; the two algorithms take turns
	best      [2]time.Duration // by algorithm
	over      bool
	algorithm int // the result
}

// decided reports whether a trial, which may be nil, has its result.
func (t *trial) decided() bool { return t != nil && t.over }

// The algorithms of a trial.
const (
	byRing = iota
	byAlternative
)

// trials is the number of sums that are timed.
const trials = 6

// alternativeFor returns the alternative for vectors of n numbers.
func (w *selector) alternativeFor(n int) *alternative {
	if n > maxHalvingLen {
		return &w.long
	}
	return &w.short
}

// sum is Ring.SumInt32.
func (w *selector) sum(ctx context.Context, r *Ring, v []int32) error {
	a := w.alternativeFor(len(v))
	if !a.asked {
		a.asked = true
		return w.first(ctx, r, v)
	}
	if a.sum == nil {
		return sum(ctx, r, v, Int32)
	}
	if len(v) <= maxDoublingLen { // a trial would mostly time the wait for the last rank
		return a.by(ctx, r, v, byAlternative)
	}
	return choose(ctx, r, w.trials, len(v), func(algorithm int) error { return a.by(ctx, r, v, algorithm) })
}

// startUnstriped is Ring.StartPacked on one goroutine. Its alternative is halving or the mesh, whatever the length.
func (w *selector) startUnstriped(ctx context.Context, r *Ring, o operands) error {
	if !w.short.asked {
		w.short.asked = true
		if r.broken = w.connectShortcuts(ctx, r); r.broken != nil {
			return r.broken
		}
	}
	if !w.meshAsked {
		w.meshAsked = true
		if r.broken = w.connectMesh(ctx, r); r.broken != nil {
			return r.broken
		}
	}
	if w.shortcuts == nil {
		return r.startPacked(ctx, &r.plain, o)
	}
	routes := [2]*route{byRing: &r.plain, byAlternative: w.shortcuts}
	return choosePacked(ctx, r, w.packedTrials, o.len(), func(algorithm int) error { return r.startPacked(ctx, routes[algorithm], o) })
}

// choosePacked is choose for a function that starts a packed sum. Sums that are timed travel alone.
func choosePacked(ctx context.Context, r *Ring, byLength map[int]*trial, n int, start func(algorithm int) error) error {
	if t := byLength[n]; t.decided() {
		return start(t.algorithm)
	}
	if err := r.finishPacked(ctx); err != nil {
		return err
	}
	return choose(ctx, r, byLength, n, func(algorithm int) error {
		if err := start(algorithm); err != nil {
			return err
		}
		return r.finishPacked(ctx)
	})
}

// choose calls sum with the algorithm that has won the trial for vectors of n numbers, or whose turn it is.
func choose(ctx context.Context, r *Ring, byLength map[int]*trial, n int, sum func(algorithm int) error) error {
	t := byLength[n]
	if t == nil {
		t = &trial{best: [2]time.Duration{math.MaxInt64, math.MaxInt64}}
		byLength[n] = t
	}
	if t.sums == trials && !t.over {
		if err := t.decide(ctx, r, n); err != nil {
			return err
		}
	}
	if t.over {
		return sum(t.algorithm)
	}
	algorithm, began := t.sums%2, time.Now()
	err := sum(algorithm)
	t.best[algorithm] = min(t.best[algorithm], time.Since(began))
	t.sums++
	return err
}

// first sums the first short or long vector round the ring, and then connects its alternative.
func (w *selector) first(ctx context.Context, r *Ring, v []int32) error {
	began, before := time.Now(), r.sent
	if err := sum(ctx, r, v, Int32); err != nil {
		return err
	}
	if len(v) <= maxHalvingLen {
		return w.connectShortcuts(ctx, r)
	}
	segments := max(1, (r.sent-before)/int64(r.opts.SegmentBytes))
	return w.connectStripes(ctx, r, time.Since(began)/time.Duration(segments))
}

// by sums v in one of the two algorithms.
func (a *alternative) by(ctx context.Context, r *Ring, v []int32, algorithm int) error {
	if algorithm == byRing {
		return sum(ctx, r, v, Int32)
	}
	if r.broken = a.sum(ctx, r, v); r.broken == nil {
		r.done++
	}
	return r.broken
}

// decide adds up the times of all ranks, so that all come to the same result for vectors of n numbers.
// The times of the shortest vectors are mostly waiting for the last rank, so for those the ring must win clearly.
func (t *trial) decide(ctx context.Context, r *Ring, n int) error {
	times := make([]int32, len(t.best))
	for i, d := range t.best {
		times[i] = int32(min(d.Microseconds(), int64(math.MaxInt32/r.size)))
	}
	err := r.selector.sum(ctx, r, times)
	t.over, t.algorithm = true, byRing
	if times[byAlternative] < times[byRing]-times[byRing]/20 || n <= maxDoublingLen && times[byAlternative]/2 < times[byRing] {
		t.algorithm = byAlternative
	}
	return err
}
