package layer

import "math"

// This file implements batch normalization with statistics of the global batch, which is spread over all workers.
//
// In both the forward and the backward pass, each lane (a fixed slice of the global batch) computes two values per
// channel, called its terms. Every worker needs the sums of the terms over all lanes. There are two ways to get them:
//
//   - The workers add the terms in fixed point, in one all-reduce whose size hardly depends on the number of lanes.
//   - The workers gather the terms of every lane and combine them in lane order.
//
// The workers try the fixed-point sum first. It is less precise than float32 if the terms are huge, tiny or not finite.
// All workers can see that from the sums, and they then fall back to gathering. With up to three lanes, gathering sends
// fewer words, so the fixed-point sum is skipped.
//
// Either way, the result is a function of the lanes' terms alone. It depends neither on which worker computes which
// lane nor on earlier steps.

const (
	// momentLimit and gradientLimit set the range of the fixed-point sums. momentLimit bounds a lane's record count
	// times its mean square, and gradientLimit bounds a lane's weight and bias gradients. A larger value is not an
	// error: the workers then gather the values of all lanes instead.
	momentLimit, gradientLimit = 0x1p30, 0x1p20
	// sumTolerance is the largest acceptable relative error of a fixed-point sum. It is 1/16 of the rounding error of
	// float32.
	sumTolerance = 0x1p-28
)

// terms returns the two per-channel vectors that this worker's i-th lane (slice of the batch) contributes to the sums
// over the global batch. In the forward pass they are the lane's mean and variance. In the backward pass they are its
// weight and bias gradients.
func (l batchNorm) terms(p *Pass, i int) (first, second []float32) {
	both := p.KeepLane(3, i)
	return both[:l.channels], both[l.channels:]
}

// gather all-gathers the two per-channel vectors of every lane: the means and variances in the forward pass, or the
// weight and bias gradients in the backward pass. It returns the values of all lanes, encoded by encodeLane.
func (l batchNorm) gather(p *Pass) sharedWords {
	shared := p.sharedWords()
	for i := range p.LaneCount() {
		if from, to := p.Lane(i); from < to {
			first, second := l.terms(p, i)
			l.encodeLane(shared.local(p, i), first, second, to-from)
		}
	}
	p.v.Exchange(shared.words)
	return shared
}

// forwardBatch normalizes with the statistics of the global batch. It saves those statistics for the backward pass in
// the buffers of the first local lane.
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

// sumMoments all-reduces the means and the mean squares of all lanes in fixed point, each weighted by the lane's record
// count. It returns false if the sums are unavailable or out of range.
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

// readMoments computes the means, the variances and the element count from the all-reduced fixed-point sums, and stores
// them in its last argument. It reports whether the result is precise enough. The error must be small relative to every
// variance plus epsilon, and also relative to the largest variance without epsilon.
func (l batchNorm) readMoments(sums *fixedSums, lanes int, pooled []float64) bool {
	records := max(sums.records(), 1)
	rounding, largest := float64(sums.rounding()*min(float64(lanes)/records, 1)), 0.0
	for c := range l.channels {
		mean, square := sums.sum(c)/records, sums.sum(l.channels+c)/records
		variance := max(square-float64(mean*mean), 0)
		// Subtracting the squared mean from the mean square amplifies the rounding errors of both fixed point and
		// float64.
		err := float64(rounding*(1+float64(2*math.Abs(mean)))) + float64(0x1p-50*square)
		if err > sumTolerance*(variance+float64(l.epsilon)) {
			return false
		}
		pooled[c], pooled[l.channels+c], largest = mean, variance, max(largest, variance)
	}
	pooled[2*l.channels] = sums.records() * float64(l.plane)
	return rounding <= sumTolerance*largest
}

// backwardBatch is the backward pass for statistics of the global batch. The input gradient depends on the weight and
// bias gradients of the whole batch, so the workers sum those over all lanes first.
func (l batchNorm) backwardBatch(p *Pass) {
	l.laneTerms(p, true)
	// Keep this order: if gradients are summed as floats (fast arithmetic), the order of the lanes affects the result.
	for i := p.LaneCount() - 1; i >= 0; i-- {
		if from, to := p.Lane(i); from < to {
			dw, db := l.terms(p, i)
			p.Engine().AddLane(p.normGrad(0), i, dw)
			p.Engine().AddLane(p.normGrad(1), i, db)
		}
	}
	if p.DX(0) == nil {
		return
	}
	// Fill the work buffer only after an all-reduce has finished. All layers share this buffer, and another layer may
	// overwrite it by computing its postponed weight gradient while this layer waits.
	both := p.Work()[:2*l.channels]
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

// sumGradients all-reduces the weight and bias gradients of all lanes (slices of the batch) in fixed point. It stores
// the weight gradients, followed by the bias gradients, in its last argument. It reports whether the rounding error is
// small enough relative to the largest sum.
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

// laneSum sums one of the values that were gathered from every lane (slice of the batch), in lane order. i is the index
// of that float32 value within each lane's data.
func laneSum(s sharedWords, i int) (sum float64) {
	for lane := range s.Lanes() {
		sum += Word32(s.Words(lane)[i])
	}
	return sum
}
