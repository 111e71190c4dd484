package cost

import "math/bits"

const (
	// maxDoublingBytes is the size of the longest vector that is reduced by recursive doubling.
	maxDoublingBytes = 8 << 10
	// minDoublingWorkers is the smallest number of workers that have the extra connections for recursive doubling.
	minDoublingWorkers = 4
)

// exchanges returns the seconds that n workers wait for the small extra all-reduces of a step, such as those of
// batch_norm. It assumes that these all have the same size.
func (j Job) exchanges(n int, link Link) float64 {
	if j.Exchanges == 0 {
		return 0
	}
	bytes := j.ExchangeBytes / float64(j.Exchanges)
	each := link.allReduce(n, bytes)
	if j.mesh(n, link) && bytes <= maxDoublingBytes { // In a full mesh, every worker gathers all vectors.
		each = j.transfer(n, link, float64(n)*bytes) / 2
	} else if n >= minDoublingWorkers && bytes <= maxDoublingBytes {
		each = min(each, link.doubling(n, bytes))
	}
	return float64(float64(j.Exchanges) * each)
}

// doubling returns the seconds that n workers need to all-reduce a vector by recursive doubling. Every round transfers
// the whole vector. Unless n is a power of two, some rounds transfer it twice.
func (l Link) doubling(n int, bytes float64) float64 {
	rounds, rate := bits.Len(uint(n-1)), float64(maxRingRate)
	if l.BitsPerSecond > 0 {
		rate = min(rate, l.BitsPerSecond/8)
	}
	vectors := rounds + max(bits.OnesCount(uint(n))-2, 0)
	return float64(vectors)*bytes/rate + float64(float64(rounds)*(l.Latency.Seconds()+messageSeconds))
}
