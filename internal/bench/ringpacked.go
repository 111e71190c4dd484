package bench

import (
	"math/bits"
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/internal/numerics/bitpack"
	"github.com/lockstep-ml/lockstep/pkg/allreduce"
)

// packedRing simulates bit-packed all-reduces in the way that package allreduce runs them, and a test checks that the
// two agree. The vector is sent in pieces called waves, each of a few segments. The waves are pipelined: one is in its
// reduce-scatter phase while the previous one is in its all-gather phase.
type packedRing struct {
	ringModel
	rounds  []round
	stripes int // stripes is the number of parallel connections that share a wave.

	// now is the simulated clock of the ring's goroutine, and link is the time when the link becomes free.
	now, link time.Duration
	gathering *wave
	handled   time.Duration // CPU time so far
	sent      float64
	messages  int
}

// round is one communication round of an all-reduce. Each rank sends the given number of chunks of the vector. terms is
// the number of workers whose values those chunks sum, or Workers+1 for the final, rounded sums.
type round struct{ chunks, terms int }

// wave is one pipelined piece of a bit-packed all-reduce.
type wave struct {
	packed   []float64       // packed holds the encoded sizes of the whole vector, as in ringOperation.Packed.
	fraction float64         // fraction is the size of one chunk of one segment, divided by the size of the whole vector.
	handling float64         // handling is the CPU time per byte, in seconds.
	arrivals []time.Duration // arrivals holds the arrival time of each segment.
	round    int             // round is the index of the round whose segments are in flight.
}

// packedRoutes returns a simulation for each algorithm that real ranks would try for the bit-packed all-reduces of a
// step. The candidates are the plain ring, recursive halving, and a ring over several parallel connections.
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

// start simulates a bit-packed all-reduce, except for the all-gather of its last piece, which can overlap with the next
// operation.
func (r *packedRing) start(o ringOperation) {
	const minPiece, maxBlocks = 1 << 14, allreduce.MaxSegmentBytes / (2 + 4*bitpack.Block) * (bitpack.Block - 1) / bitpack.Block
	chunks, widest := 0, 0
	for _, one := range r.rounds {
		chunks, widest = chunks+one.chunks, max(widest, one.chunks)
	}
	// blocks is the number of bitpack blocks in each rank's chunk.
	blocks := (o.Numbers-1)/(bitpack.Block*r.Workers*r.stripes) + 1
	segments := max(min(blocks*bitpack.Block*chunks/len(r.rounds)/minPiece, allreduce.DefaultWindow/2), 1)
	waves := (blocks-1)/(segments*max(maxBlocks/widest, 1)) + 1
	segments *= r.stripes
	for range waves {
		r.follow(&wave{packed: o.Packed, handling: r.PackedHandling, fraction: 1 / float64(waves*segments*r.Workers), arrivals: make([]time.Duration, segments)})
	}
}

// gather simulates an all-gather of values that are not bit-packed.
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

// follow simulates the all-gather of the pending wave (pipelined piece of the vector). It interleaves that, round by
// round, with the reduce-scatter of the given wave. If the given wave is nil, it only finishes the pending one.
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

// advance simulates receiving one round of a wave's segments, and forwarding each of them in the next round.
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

// handle accounts for the CPU time of sending or receiving one message, which are assumed to cost the same. It returns
// the size of the message in bytes.
func (r *packedRing) handle(w *wave, round int) float64 {
	bytes := float64(w.packed[r.rounds[round].terms-1] * w.fraction * float64(r.rounds[round].chunks))
	took := seconds(bytes * w.handling / 2)
	r.now += took / time.Duration(min(r.stripes, max(r.Threads, 1)))
	r.handled += took + seconds(bytes*r.LinkHandling/2)
	return bytes
}
