package allreduce

import (
	"errors"
	"time"
)

// UseAlternative makes a ring sum vectors of n numbers by halving or in stripes from now on. All
// ranks must do so after their first sum of such a vector.
func (r *Ring) UseAlternative(n int) error {
	if r.selector.alternativeFor(n).sum == nil {
		return errors.New("the ring has no further connections")
	}
	r.selector.trials[n] = &trial{over: true, algorithm: byAlternative}
	return nil
}

// PackByHalving makes a ring use halving for packed sums of n numbers from now on. All ranks must do
// so after their first sum.
func (r *Ring) PackByHalving(n int) error {
	if r.selector.shortcuts == nil {
		return errors.New("the ring has no shortcuts")
	}
	r.selector.packedTrials[n] = &trial{over: true, algorithm: byAlternative}
	return nil
}

// PackByRing is PackByHalving for the plain ring.
func (r *Ring) PackByRing(n int) { r.selector.packedTrials[n] = &trial{over: true, algorithm: byRing} }

// PackInStripes is PackByHalving for stripes, which must be connected.
func (r *Ring) PackInStripes(n int) {
	r.PackByRing(n)
	r.AllowPackedStripes()
	s := r.selector.striping
	s.probes, s.cpuBound = rateProbes, true
	s.trials[n] = &trial{over: true, algorithm: byAlternative}
}

// TriedStripes reports whether the trial of stripes for packed sums of n numbers has ended.
func (r *Ring) TriedStripes(n int) bool {
	return r.selector.striping != nil && r.selector.striping.trials[n].decided()
}

// CoreMayLimit is coreMayLimit for all that a ring has sent, if that took some times as long as its packing. The rate is 0.
func (r *Ring) CoreMayLimit(times time.Duration) bool {
	return coreMayLimit(0, r.packing, times*r.packing)
}

// Broken is closed when the connection breaks.
func (c *Conn) Broken() <-chan struct{} { return c.broken }

// CloseLink ends the connections of a ring.
func (r *Ring) CloseLink() error { return r.selector.conn.Close() }

// AroundStripes has the goroutine of each stripe call around, which must call work.
func (r *Ring) AroundStripes(around func(stripe int, work func())) {
	s := r.selector.stripes
	for i := range s.parts {
		s.parts[i] = func() {
			var err error
			around(i, func() { err = s.runPart(i) })
			s.ended <- err
		}
	}
}
