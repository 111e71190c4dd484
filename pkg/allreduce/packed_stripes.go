package allreduce

import (
	"context"
	"time"

	"github.com/lockstep-ml/lockstep/internal/numerics/bitpack"
)

const (
	// minStripedLen is the length from which a packed sum may go in stripes.
	minStripedLen = 1 << 17
	// Stripes are tried if a rank without them reaches minStripedRate, in bytes per second, or packs for minPackingFraction of
	// the time. Narrow integers and slow cores do the latter on slower links, and TLS and system calls take longer than the
	// packing. Otherwise the link is the limit rather than a core, and a trial would cost much.
	minStripedRate, minPackingFraction = 1e9 / 8, 0.125
	// rateProbes is the number of sums in which the ranks measure that.
	rateProbes = 3
)

// striping decides whether long packed sums go in stripes. Each stripe packs, encrypts and unpacks its part on a goroutine of
// its own. Parts consist of whole blocks, which are rounded by themselves, so stripes change no bit.
type striping struct {
	probes int            // sums so far, up to rateProbes
	fast   bool           // this rank may be limited by its core; after the probes, any may
	trials map[int]*trial // by the length of the vector
}

// AllowPackedStripes lets long packed sums go in stripes where that proves faster. Either no rank calls it, or all do
// between the same two operations. Ranks of release 0.8 cannot.
func (r *Ring) AllowPackedStripes() {
	if r.selector != nil && r.selector.striping == nil {
		r.selector.striping = &striping{trials: map[int]*trial{}}
	}
}

// startPacked is Ring.StartPacked. Stripes compete with the winner of the trial in startUnstriped.
func (w *selector) startPacked(ctx context.Context, r *Ring, o operands) error {
	s := w.striping
	routed := w.meshAsked && (w.shortcuts == nil || w.packedTrials[o.len()].decided())
	switch {
	case s == nil || len(o.v) < minStripedLen || !routed:
		return w.startUnstriped(ctx, r, o)
	case s.probes < rateProbes:
		return w.probeRate(ctx, r, o)
	case !s.fast || w.stripes == nil:
		return w.startUnstriped(ctx, r, o)
	}

	return choosePacked(ctx, r, s.trials, o.len(), func(algorithm int) error {
		if algorithm == byAlternative {
			return w.stripes.startPacked(ctx, r, o)
		}
		return w.startUnstriped(ctx, r, o)
	})
}

// probeRate times a whole packed sum. After the last probe it connects the stripes, if they may help.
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
	s.fast = s.fast || coreMayLimit(r.sent-before, r.packing-packed, time.Since(began))
	s.probes++
	if s.probes < rateProbes {
		return nil
	}

	s.fast, r.broken = r.anyRank(ctx, s.fast) // the times of all but the last to arrive include waiting
	if r.broken == nil && s.fast && !w.long.asked {
		w.long.asked = true
		r.broken = w.connectStripes(ctx, r, 0)
	}
	return r.broken
}

// coreMayLimit reports whether stripes are worth a trial, given the bytes that a rank has sent in a sum, and its times.
func coreMayLimit(sent int64, packing, took time.Duration) bool {
	return float64(sent) > minStripedRate*took.Seconds() || packing.Seconds() > minPackingFraction*took.Seconds()
}

// startPacked is Ring.StartPacked in stripes. Each of them overlaps its part with that of the previous sum.
func (s *stripes) startPacked(ctx context.Context, r *Ring, o operands) error {
	if err := r.follow(ctx, wave{}); err != nil {
		return err
	}
	r.striped = nil
	if r.broken = s.run(ctx, r, o, startPart); r.broken == nil {
		r.striped = s
		r.done++
	}
	return r.broken
}

// startPart starts stripe i of a packed sum. The last stripe carries the exact words.
func startPart(ctx context.Context, stripe *Ring, o operands, i int) error {
	lo, hi := part(0, ceilDiv(len(o.v), bitpack.Block), stripeCount, i)
	o.v = o.v[lo*bitpack.Block : min(hi*bitpack.Block, len(o.v))]
	if i < stripeCount-1 {
		o.exact = nil
	}
	return stripe.start(ctx, o)
}

// finishStriped completes the packed sum that has been started in stripes, if there is one.
func (r *Ring) finishStriped(ctx context.Context) error {
	s := r.striped
	if s == nil {
		return nil
	}
	r.striped = nil
	r.broken = s.run(ctx, r, operands{}, func(ctx context.Context, stripe *Ring, _ operands, _ int) error { return stripe.finishPacked(ctx) })
	return r.broken
}
