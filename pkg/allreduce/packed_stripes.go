package allreduce

import (
	"context"
	"time"

	"github.com/lockstep-ml/lockstep/internal/numerics/bitpack"
)

const (
	// minStripedLen is the smallest number of elements for which a packed sum may be split into parallel stripes.
	minStripedLen = 1 << 17
	// Splitting a packed sum into parallel stripes helps only if a CPU core, and not the network, is the bottleneck.
	// Otherwise even trying stripes would be expensive. They are therefore tried only if a rank sends more than
	// minStripedRate bytes per second, or spends more than minPackingFraction of a sum on packing.
	//
	// The second test catches low bit widths and slow cores on slower links. The fraction is small because TLS and
	// system calls take even more CPU time than the packing.
	minStripedRate, minPackingFraction = 1e9 / 8, 0.125
	// rateProbes is the number of packed sums that the ranks time to find out whether the CPU may be the bottleneck.
	rateProbes = 3
)

// striping holds the measurements that decide whether long packed sums are split into stripes. Each stripe packs,
// encrypts and unpacks its part of the vector on its own goroutine. Striping does not change the result, because the
// parts consist of whole bit-packing blocks, and each block is rounded independently.
type striping struct {
	probes int // probes counts the sums that have been timed so far, up to rateProbes.
	// cpuBound is true if the CPU, and not the network, may limit this rank's speed. Once all timing measurements are
	// done, the ranks combine their results, and it is then true if the CPU may limit any rank.
	cpuBound bool
	trials   map[int]*trial // trials holds the timings with and without stripes, keyed by vector length.
}

// AllowPackedStripes lets the ring split long packed sums over several connections and goroutines, if measurements show
// that this is faster. Either no rank calls it, or all ranks call it between the same two operations.
func (r *Ring) AllowPackedStripes() {
	if r.selector != nil && r.selector.striping == nil {
		r.selector.striping = &striping{trials: map[int]*trial{}}
	}
}

// startPacked starts a bit-packed all-reduce, either on a single goroutine or split into stripes that run in parallel.
// It tries stripes only after the fastest single-goroutine algorithm has been found, so that they are compared with
// that algorithm.
func (w *selector) startPacked(ctx context.Context, r *Ring, o operands) error {
	s := w.striping
	routed := w.meshAsked && (w.shortcuts == nil || w.packedTrials[o.len()].decided())
	switch {
	case s == nil || len(o.v) < minStripedLen || !routed:
		return w.startUnstriped(ctx, r, o)
	case s.probes < rateProbes:
		return w.probeRate(ctx, r, o)
	case !s.cpuBound || w.stripes == nil:
		return w.startUnstriped(ctx, r, o)
	}

	return choosePacked(ctx, r, s.trials, o.len(), func(algorithm int) error {
		if algorithm == byAlternative {
			return w.stripes.startPacked(ctx, r, o)
		}
		return w.startUnstriped(ctx, r, o)
	})
}

// probeRate runs and times a complete packed sum without stripes, to find out whether the CPU may be the bottleneck.
// After the last probe the ranks vote, and they connect the stripes if any rank may benefit.
func (w *selector) probeRate(ctx context.Context, r *Ring, o operands) error {
	if err := r.finishPacked(ctx); err != nil {
		return err
	}
	began, before, packed := time.Now(), r.sent, r.packing
	if err := w.startUnstriped(ctx, r, o); err != nil {
		return err
	}
	if err := r.finishPacked(ctx); err != nil {
		return err
	}

	s := w.striping
	s.cpuBound = s.cpuBound || coreMayLimit(r.sent-before, r.packing-packed, time.Since(began))
	s.probes++
	if s.probes < rateProbes {
		return nil
	}

	// Treat the CPU as the bottleneck if any single rank has found it to be. Only the last rank to start a sum measures
	// its true speed, because the times of the other ranks include waiting for it.
	s.cpuBound, r.broken = r.anyRank(ctx, s.cpuBound)
	if r.broken == nil && s.cpuBound && !w.long.asked {
		w.long.asked = true
		r.broken = w.connectStripes(ctx, r, 0)
	}
	return r.broken
}

// coreMayLimit reports whether a CPU core, and not the network, may have limited the speed of a sum. Its arguments are
// the bytes that the rank sent, the time that it spent packing, and the duration of the whole sum.
func coreMayLimit(sent int64, packing, took time.Duration) bool {
	return float64(sent) > minStripedRate*took.Seconds() || packing.Seconds() > minPackingFraction*took.Seconds()
}

// startPacked starts a packed sum that is split across the stripes. Each stripe overlaps its part of this sum with its
// part of the previous sum.
func (s *stripes) startPacked(ctx context.Context, r *Ring, o operands) error {
	if err := r.overlapWaves(ctx, wave{}); err != nil {
		return err
	}
	r.striped = nil
	r.broken = s.run(ctx, r, o, startPart)
	if r.broken == nil {
		r.striped = s
		r.done++
	}
	return r.broken
}

// startPart starts the part of a packed sum that belongs to stripe i. The last stripe also carries the whole of
// o.exact, the vector that is summed without rounding.
func startPart(ctx context.Context, stripe *Ring, o operands, i int) error {
	lo, hi := part(0, ceilDiv(len(o.v), bitpack.Block), stripeCount, i)
	o.v = o.v[lo*bitpack.Block : min(hi*bitpack.Block, len(o.v))]
	if i < stripeCount-1 {
		o.exact = nil
	}
	return stripe.start(ctx, o)
}

// finishStriped completes the unfinished packed sum that is running on the stripes, if there is one.
func (r *Ring) finishStriped(ctx context.Context) error {
	s := r.striped
	if s == nil {
		return nil
	}
	r.striped = nil
	r.broken = s.run(ctx, r, operands{}, func(ctx context.Context, stripe *Ring, _ operands, _ int) error { return stripe.finishPacked(ctx) })
	return r.broken
}
