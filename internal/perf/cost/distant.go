package cost

import (
	"math"
	"math/bits"
	"time"
)

// DistantRoundTrip is the round-trip time at which TCP's slow start after an idle period begins to matter.
const DistantRoundTrip = 5 * time.Millisecond

const (
	// On an idle connection, TCP halves its congestion window once per retransmission timeout, down to initialWindow
	// bytes. The timeout is minTimeout seconds plus one round trip.
	minTimeout, initialWindow = 0.2, 14_600
	// distantRate is the bandwidth in bits per second of the links on which the cost of slow start was measured.
	distantRate = 100e6
	// Package allreduce connects the workers in a full mesh if the gradients are bit-packed, the latency is at least
	// meshLatency, and there are at most maxMeshWorkers workers.
	meshLatency, maxMeshWorkers = 8 * time.Millisecond, 16
)

// SlowStart returns the seconds that a TCP connection with Linux's default settings loses to slow start. The connection
// has been idle for the given pause in seconds, and then needs the given number of bytes in flight. Each doubling of
// the window costs one round trip.
func SlowStart(roundTrip time.Duration, pause, bytes float64) float64 {
	if roundTrip < DistantRoundTrip {
		return 0
	}
	_, doublings := math.Frexp(max(bytes/initialWindow, 1))
	return float64(min(float64(doublings-1), math.Floor(pause/(minTimeout+roundTrip.Seconds()))) * roundTrip.Seconds())
}

// slowStart returns the seconds that the gradient all-reduce of n workers loses to TCP slow start after a pause.
// Workers avoid slow start where their operating system allows it, but the estimate cannot count on that.
func (j Job) slowStart(n int, link Link, pause float64) (seconds float64) {
	trip := 2 * link.Latency
	rate := link.BitsPerSecond
	if link.Refined { // A faster link needs a larger window, which must not make it look slower.
		rate = distantRate
	}
	full := rate / 8 * trip.Seconds()
	switch {
	case j.mesh(n, link): // All connections share the link, and start at the same time.
		return SlowStart(trip, pause, min(j.Bytes, full)/float64(n))
	case n < minDoublingWorkers || j.Packed == 0 && j.Bytes > maxHalvingBytes:
		return SlowStart(trip, pause, min(j.Bytes, full))
	}
	for round := range bits.Len(uint(n - 1)) { // Each round of recursive halving uses its own connection.
		seconds += SlowStart(trip, pause, min(math.Ldexp(j.Bytes, -1-round), full))
	}
	return seconds
}

// mesh reports whether n workers would be connected in a full mesh. A reduce-scatter, an all-gather and a small
// all-reduce then each take a single round.
func (j Job) mesh(n int, link Link) bool {
	return j.Packed > 0 && link.Latency >= meshLatency && n >= minDoublingWorkers && n <= maxMeshWorkers
}

// transfer returns the seconds that n workers need to all-reduce the given number of bytes. Unlike Link.allReduce, it
// accounts for the lower latency of a full mesh, if the job uses one.
func (j Job) transfer(n int, link Link, bytes float64) float64 {
	if !j.mesh(n, link) {
		return link.allReduce(n, bytes)
	}
	return Link{BitsPerSecond: link.BitsPerSecond}.allReduce(n, bytes) + float64(2*link.Latency.Seconds())
}
