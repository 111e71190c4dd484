package cost

import (
	"math"
	"math/bits"
	"time"
)

// DistantRoundTrip is the round trip from which TCP's slow start after a pause matters.
const DistantRoundTrip = 5 * time.Millisecond

const (
	// TCP's window halves in every minTimeout of a pause, plus a round trip, down to initialWindow bytes.
	minTimeout, initialWindow = 0.2, 14_600
	// From meshLatency on, up to maxMeshWorkers that sum packed vectors connect each with each, as in package allreduce.
	meshLatency, maxMeshWorkers = 8 * time.Millisecond, 16
)

// SlowStart returns the seconds that a connection with Linux's default TCP loses if it should have some bytes in flight after
// a pause of some seconds: a round trip for each doubling of its window.
func SlowStart(roundTrip time.Duration, pause, bytes float64) float64 {
	if roundTrip < DistantRoundTrip {
		return 0
	}
	_, doublings := math.Frexp(max(bytes/initialWindow, 1))
	return float64(min(float64(doublings-1), math.Floor(pause/(minTimeout+roundTrip.Seconds()))) * roundTrip.Seconds())
}

// slowStart returns the seconds that the all-reduce of the gradient loses after a pause. Workers avoid that where
// their system allows it, which a plan cannot know.
func (j Job) slowStart(n int, link Link, pause float64) (seconds float64) {
	trip := 2 * link.Latency
	full := link.BitsPerSecond / 8 * trip.Seconds()
	switch {
	case j.mesh(n, link): // the connections share the link, and start at once
		return SlowStart(trip, pause, min(j.Bytes, full)/float64(n))
	case n < minDoublingWorkers || j.Packed == 0 && j.Bytes > maxHalvingBytes:
		return SlowStart(trip, pause, min(j.Bytes, full))
	}
	for round := range bits.Len(uint(n - 1)) { // each round of halving has a connection of its own
		seconds += SlowStart(trip, pause, min(math.Ldexp(j.Bytes, -1-round), full))
	}
	return seconds
}

// mesh reports whether n workers connect each with each. A reduce-scatter, an all-gather and a short sum then take one round.
func (j Job) mesh(n int, link Link) bool {
	return j.Packed > 0 && link.Latency >= meshLatency && n >= minDoublingWorkers && n <= maxMeshWorkers
}

// transfer is Link.allReduce for vectors that take the mesh, if there is one.
func (j Job) transfer(n int, link Link, bytes float64) float64 {
	if !j.mesh(n, link) {
		return link.allReduce(n, bytes)
	}
	return Link{BitsPerSecond: link.BitsPerSecond}.allReduce(n, bytes) + float64(2*link.Latency.Seconds())
}
