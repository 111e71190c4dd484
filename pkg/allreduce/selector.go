package allreduce

import (
	"context"
	"math"
	"time"

	"github.com/lockstep-ml/lockstep/internal/transport/ringlink"
)

// selector picks the fastest all-reduce algorithm for each length of integer vector.
//
// Besides the plain ring, there is one alternative for short vectors (recursive halving, shortcuts.go) and one for long
// vectors (parallel stripes, stripes.go). The ranks time both candidates on the first few vectors of each length, and
// all of them keep the alternative if it is at least 5% faster. The choice never affects the result, because integer
// addition is associative.
type selector struct {
	conn        *Conn // conn is the connection of the main ring.
	short, long alternative
	// shortcuts holds the extra links for recursive halving. It is nil unless all ranks have connected them.
	shortcuts *route
	stripes   *stripes // stripes holds the parallel rings for long vectors. It is nil unless all ranks have connected them.
	// striping holds the measurements that decide whether bit-packed sums are split over parallel connections. It is
	// nil until Ring.AllowPackedStripes is called.
	striping             *striping
	meshAsked            bool           // meshAsked is true once the ranks have decided whether to build a full mesh.
	trials, packedTrials map[int]*trial // These hold the timings of plain sums and of packed sums, keyed by vector length.
	gatherTrials         map[int]*trial
}

// alternative is an all-reduce algorithm that may beat the plain ring, but needs extra connections.
type alternative struct {
	asked bool // asked is true once the ranks have decided whether to open the extra connections.
	// sum runs the algorithm. It is nil unless all ranks have opened the extra connections.
	sum func(ctx context.Context, r *Ring, v []int32) error
}

// trial compares the speed of the plain ring with that of an alternative algorithm, for vectors of one length.
type trial struct {
	sums      int              // sums is the number of all-reduces that have been timed so far. The two algorithms take turns.
	best      [2]time.Duration // best is the shortest time measured for each algorithm.
	over      bool
	algorithm int // algorithm is the winner, byRing or byAlternative. It is valid once over is true.
}

// decided reports whether the trial has picked a winner. It returns false for a nil trial.
func (t *trial) decided() bool { return t != nil && t.over }

// These identify the two algorithms that a trial compares.
const (
	byRing = iota
	byAlternative
)

// trials is the number of sums that are timed for each vector length before an algorithm is chosen.
const trials = 6

// alternativeFor returns the algorithm that competes with the plain ring for vectors of n numbers.
func (w *selector) alternativeFor(n int) *alternative {
	if n > maxHalvingLen {
		return &w.long
	}
	return &w.short
}

// sum implements Ring.SumInt32 with the algorithm that is fastest for the length of v.
func (w *selector) sum(ctx context.Context, r *Ring, v []int32) error {
	a := w.alternativeFor(len(v))
	if !a.asked {
		a.asked = true
		return w.first(ctx, r, v)
	}
	if a.sum == nil {
		return sum(ctx, r, v, ringlink.Int32)
	}
	// Do not time the algorithms on tiny vectors, because that would mostly measure the wait for the slowest rank.
	if len(v) <= maxDoublingLen {
		return a.by(ctx, r, v, byAlternative)
	}
	return choose(ctx, r, w.trials, len(v), func(algorithm int) error { return a.by(ctx, r, v, algorithm) })
}

// startUnstriped starts a packed sum on the calling goroutine, without splitting it into parallel stripes. For vectors
// of any length, it picks the faster of the plain ring and recursive halving, or of the plain ring and the full mesh if
// there is one.
func (w *selector) startUnstriped(ctx context.Context, r *Ring, o operands) error {
	if !w.short.asked {
		w.short.asked = true
		r.broken = w.connectShortcuts(ctx, r)
		if r.broken != nil {
			return r.broken
		}
	}
	if !w.meshAsked {
		w.meshAsked = true
		r.broken = w.connectMesh(ctx, r)
		if r.broken != nil {
			return r.broken
		}
	}
	if w.shortcuts == nil {
		return r.startPacked(ctx, &r.plain, o)
	}
	routes := [2]*route{byRing: &r.plain, byAlternative: w.shortcuts}
	return choosePacked(ctx, r, w.packedTrials, o.len(), func(algorithm int) error { return r.startPacked(ctx, routes[algorithm], o) })
}

// choosePacked runs a bit-packed all-reduce of n numbers with the fastest algorithm, by passing that algorithm to the
// callback start. While the algorithms are still being timed, it runs each sum to completion, so that overlapping sums
// do not distort the measurement.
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

// choose runs an all-reduce of n numbers with the algorithm that has proved fastest for that length, by passing the
// algorithm to the callback sum. Until there is a winner, it alternates between the two candidate algorithms and times
// each call.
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

// first sums v with the plain ring algorithm, and then opens the extra connections of a potentially faster algorithm:
// recursive halving if v is short, and parallel stripes if v is long. It is called for the first short vector and for
// the first long vector that a ring sums.
func (w *selector) first(ctx context.Context, r *Ring, v []int32) error {
	began, before := time.Now(), r.sent
	if err := sum(ctx, r, v, ringlink.Int32); err != nil {
		return err
	}
	if len(v) <= maxHalvingLen {
		return w.connectShortcuts(ctx, r)
	}
	segments := max(1, (r.sent-before)/int64(r.opts.SegmentBytes))
	return w.connectStripes(ctx, r, time.Since(began)/time.Duration(segments))
}

// by sums v with the given algorithm, which is byRing or byAlternative.
func (a *alternative) by(ctx context.Context, r *Ring, v []int32, algorithm int) error {
	if algorithm == byRing {
		return sum(ctx, r, v, ringlink.Int32)
	}
	r.broken = a.sum(ctx, r, v)
	if r.broken == nil {
		r.done++
	}
	return r.broken
}

// decide picks the faster algorithm for vectors of n numbers. It sums the best times of all ranks, so that every rank
// picks the same algorithm.
//
// The alternative must normally be at least 5% faster. For the shortest vectors, the times consist mostly of waiting
// for the slowest rank, so the alternative is chosen unless it takes twice as long as the ring.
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
