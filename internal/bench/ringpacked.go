package bench

import (
	"math/bits"
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/internal/numerics/bitpack"
	"github.com/lockstep-ml/lockstep/pkg/allreduce"
)

// packedRing follows packed sums as package allreduce sends them: in waves of a few segments, of which one is in its
// reduce-scatter while the one before is in its all-gather. A test holds the two together.
type packedRing struct {
	ringModel
	rounds  []round
	stripes int // connections that share a wave

	now, link time.Duration // how far the ring's goroutine is, and when the link is free
	gathering *wave
	handled   time.Duration // CPU time so far
	sent      float64
	messages  int
}

// round sends some chunks. They are sums over a number of workers, or with one more than all the rounded sums.
type round struct{ chunks, terms int }

// wave is a part of a packed sum.
type wave struct {
	packed   []float64       // as in ringOperation
	fraction float64         // of those bytes in a chunk of a segment
	handling float64         // seconds per byte
	arrivals []time.Duration // by segment
	round    int             // whose segments are on their way
}

// packedRoutes returns a ring for each way in which the ranks try the packed sums of some work: round the ring, by halving, and in stripes.
func (n ringModel) packedRoutes(work []ringOperation) []*packedRing {
	ring, halving := &packedRing{ringModel: n, stripes: 1}, &packedRing{ringModel: n, stripes: 1}
	if !slices.ContainsFunc(work, func(o ringOperation) bool { return o.Packed != nil || o.Gather }) {
		return []*packedRing{ring}
	}
	for terms := 1; terms < n.Workers; terms++ {
		ring.rounds = append(ring.rounds, round{1, terms})
	}
	ring.rounds = append(ring.rounds, slices.Repeat([]round{{1, n.Workers + 1}}, n.Workers-1)...)
	routes := []*packedRing{ring}

	for d, held := 1<<bits.Len(uint(n.Workers-1))/2, n.Workers; d >= 1; d, held = d/2, d {
		halving.rounds = append(halving.rounds, round{held - d, n.Workers / held})
	}
	for d := 1; d < n.Workers; d *= 2 {
		halving.rounds = append(halving.rounds, round{min(d, n.Workers-d), n.Workers + 1})
	}
	if allreduce.Halving(0, n.Workers, 1) != nil && (n.Latency > 0 || n.BytesPerSecond > 0) {
		routes = append(routes, halving)
	}

	const minStripedLen = 1 << 17
	if n.Threads > 1 && slices.ContainsFunc(work, func(o ringOperation) bool { return o.Packed != nil && o.Numbers >= minStripedLen }) {
		routes = append(routes, &packedRing{ringModel: n, rounds: ring.rounds, stripes: allreduce.Stripes(1 << 30)})
	}
	return routes
}

// start runs a sum up to the all-gather of its last wave.
func (r *packedRing) start(o ringOperation) {
	const minPiece, maxBlocks = 1 << 14, allreduce.MaxSegmentBytes / (2 + 4*bitpack.Block) * (bitpack.Block - 1) / bitpack.Block
	chunks, widest := 0, 0
	for _, one := range r.rounds {
		chunks, widest = chunks+one.chunks, max(widest, one.chunks)
	}
	blocks := (o.Numbers-1)/(bitpack.Block*r.Workers*r.stripes) + 1 // of a chunk
	segments := max(min(blocks*bitpack.Block*chunks/len(r.rounds)/minPiece, allreduce.DefaultWindow/2), 1)
	waves := (blocks-1)/(segments*max(maxBlocks/widest, 1)) + 1
	segments *= r.stripes
	for range waves {
		r.follow(&wave{packed: o.Packed, handling: r.PackedHandling, fraction: 1 / float64(waves*segments*r.Workers), arrivals: make([]time.Duration, segments)})
	}
}

// gather runs an all-gather of plain numbers.
func (r *packedRing) gather(o ringOperation) {
	half, widest := len(r.rounds)/2, slices.MaxFunc(r.rounds, func(a, b round) int { return a.chunks - b.chunks }).chunks
	segments := 4*o.Numbers*widest/r.Workers/allreduce.DefaultSegmentBytes + 1
	r.gathering = &wave{packed: slices.Repeat([]float64{float64(4 * o.Numbers)}, r.Workers+1), handling: r.Handling,
		fraction: 1 / float64(segments*r.Workers), arrivals: make([]time.Duration, segments), round: half}
	for segment := range segments {
		r.send(r.gathering, half, segment)
	}
	r.follow(nil)
}

// follow runs the all-gather of the last wave and the reduce-scatter of the next, if there is one, a round of each in turn.
func (r *packedRing) follow(next *wave) {
	if next != nil {
		for segment := range next.arrivals {
			r.send(next, 0, segment)
		}
	}
	for range len(r.rounds) / 2 {
		r.advance(r.gathering)
		r.advance(next)
	}
	r.gathering = next
}

// advance receives a round of a wave, and sends each segment on.
func (r *packedRing) advance(w *wave) {
	if w == nil {
		return
	}
	for segment, arrival := range w.arrivals {
		r.now = max(r.now, arrival)
		r.handle(w, w.round)
		if w.round+1 < len(r.rounds) {
			r.send(w, w.round+1, segment)
		}
	}
	w.round++
}

func (r *packedRing) send(w *wave, round, segment int) {
	bytes := r.handle(w, round)
	r.link = max(r.link, r.now) + r.passes(int64(bytes))
	w.arrivals[segment] = r.link + r.Latency + r.Message
	r.sent += bytes
	r.messages++
}

// handle takes the CPU time for a message that is sent or received, which count alike, and returns its bytes.
func (r *packedRing) handle(w *wave, round int) float64 {
	bytes := float64(w.packed[r.rounds[round].terms-1] * w.fraction * float64(r.rounds[round].chunks))
	took := seconds(bytes * w.handling / 2)
	r.now += took / time.Duration(min(r.stripes, max(r.Threads, 1)))
	r.handled += took
	return bytes
}
