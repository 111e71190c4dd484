package layer

import "math"

// This file has the passes of a batchNorm whose statistics cover the lanes of all ranks.
//
// In either pass a lane computes two terms per channel, and the ranks need their sums. They add them in
// fixed point, in one exchange whose size does not depend on the lanes. If that was less precise than float32,
// because the terms are huge, tiny or not finite, all ranks see it in the sums. Then they gather the terms of
// every lane in a second exchange, and merge them in the order of the lanes. With up to three lanes that is
// shorter, and the only exchange. Either way the result is a function of the lanes' terms alone: it depends
// neither on who computes which lane nor on earlier steps.

const (
	// momentLimit bounds a lane's records times its mean square, and gradientLimit its gradients of the
	// weight and the bias. They only decide which exchange suffices.
	momentLimit, gradientLimit = 0x1p30, 0x1p20
	// sumTolerance is the relative error that the sums may have: a sixteenth of that of rounding to float32.
	sumTolerance = 0x1p-28
)

// terms returns the terms of local lane i: its mean and variance, or its gradients of the weight and the bias.
func (l batchNorm) terms(p *Pass, i int) (first, second []float32) {
	both := p.KeepLane(3, i)
	return both[:l.channels], both[l.channels:]
}

// gather returns the terms of all lanes, as describe writes them.
func (l batchNorm) gather(p *Pass) sharedWords {
	shared := p.sharedWords()
	for i := range p.LaneCount() {
		if from, to := p.Lane(i); from < to {
			first, second := l.terms(p, i)
			l.describe(shared.local(p, i), first, second, to-from)
		}
	}
	p.v.Exchange(shared.words)
	return shared
}

// forwardBatch normalizes by the statistics of the whole batch, which it keeps in place
// of those of the first lane.
func (l batchNorm) forwardBatch(p *Pass) {
	l.laneTerms(p, false)
	mean, variance, count := p.v.Pooled[:l.channels], p.v.Pooled[l.channels:], &p.v.Pooled[2*l.channels]
	if sums, ok := l.sumMoments(p); !ok || !l.readMoments(&sums, p.v.Room.Lanes, p.v.Pooled) {
		shared := l.gather(p)
		for c := range mean {
			mean[c], variance[c], *count = poolMoments(shared, l.channels, c)
		}
	}
	n := l.norm(p, 0, 0, p.Rows())
	for c := range mean {
		n.Mean[c], n.Variance[c] = float32(mean[c]), float32(variance[c])
	}
	p.KeepLane(2, 0)[0] = float32(*count)
	p.Engine().ChannelNormApply(p.Y(), n)
}

// sumMoments adds up the means and the mean squares of all lanes, weighted by their records.
func (l batchNorm) sumMoments(p *Pass) (fixedSums, bool) {
	sums, ok := p.fixedSums(momentLimit)
	if !ok {
		return sums, false
	}
	sums.count(p.Rows())
	l.addTerms(p, sums, true)
	p.v.Exchange(sums.words)
	return sums, sums.valid()
}

// readMoments sets pooled to the means, the variances and the number of elements. It reports whether they are
// precise enough: every variance plus epsilon, and the largest variance even without.
func (l batchNorm) readMoments(sums *fixedSums, lanes int, pooled []float64) bool {
	records := max(sums.records(), 1)
	rounding, largest := float64(sums.rounding()*min(float64(lanes)/records, 1)), 0.0
	for c := range l.channels {
		mean, square := sums.sum(c)/records, sums.sum(l.channels+c)/records
		variance := max(square-float64(mean*mean), 0)
		// The difference magnifies the errors of the fixed point and of float64.
		err := float64(rounding*(1+float64(2*math.Abs(mean)))) + float64(0x1p-50*square)
		if err > sumTolerance*(variance+float64(l.epsilon)) {
			return false
		}
		pooled[c], pooled[l.channels+c], largest = mean, variance, max(largest, variance)
	}
	pooled[2*l.channels] = sums.records() * float64(l.plane)
	return rounding <= sumTolerance*largest
}

// backwardBatch adds up the parameter gradients of all lanes, because the gradient with
// respect to x depends on them.
func (l batchNorm) backwardBatch(p *Pass) {
	l.laneTerms(p, true)
	for i := p.LaneCount() - 1; i >= 0; i-- { // in fast arithmetic this order decides the bits
		if from, to := p.Lane(i); from < to {
			dw, db := l.terms(p, i)
			p.Engine().AddLane(p.normGrad(0), i, dw)
			p.Engine().AddLane(p.normGrad(1), i, db)
		}
	}
	if p.DX(0) == nil {
		return
	}
	both := p.Work()[:2*l.channels] // postponed work may overwrite it during an exchange
	if !l.sumGradients(p, both) {
		shared := l.gather(p)
		for j := range both {
			both[j] = float32(laneSum(shared, j))
		}
	}
	n := l.norm(p, 0, 0, p.Rows())
	n.N = int(p.KeepLane(2, 0)[0])
	p.Engine().ChannelNormInput(p.DX(0), both[:l.channels], both[l.channels:], p.DY(), p.Y(), n)
}

// sumGradients sets both to the sums of the terms of all lanes. It reports whether they are precise enough,
// relative to the largest.
func (l batchNorm) sumGradients(p *Pass, both []float32) bool {
	sums, ok := p.fixedSums(gradientLimit)
	if !ok {
		return false
	}
	l.addTerms(p, sums, false)
	p.v.Exchange(sums.words)
	largest := 0.0
	for j := range both {
		x := sums.sum(j)
		both[j], largest = float32(x), max(largest, math.Abs(x))
	}
	return sums.valid() && float64(p.v.Room.Lanes)*sums.rounding() <= sumTolerance*largest
}

// laneSum adds up word i of all lanes.
func laneSum(s sharedWords, i int) (sum float64) {
	for lane := range s.Lanes() {
		sum += Word32(s.Words(lane)[i])
	}
	return sum
}
