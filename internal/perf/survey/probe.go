package survey

import (
	"math"
	"time"

	"golang.org/x/sync/errgroup"
)

const (
	// minPings and maxPings bound the number of pings that the function Latency sends, and pingFor is roughly how long
	// it keeps sending. Many pings are needed because a busy machine delays most of them.
	minPings, maxPings = 3, 200
	pingFor            = 500 * time.Millisecond
	// The size of a test transfer starts at minBytes. It doubles until the transfer takes minTransfer longer than a
	// ping, or reaches maxBytes.
	minBytes, maxBytes = 64 << 10, 128 << 20
	minTransfer        = 300 * time.Millisecond
	// The function Rate repeats its largest test transfer, and uses the fastest repetition. It stops after maxSamples
	// repetitions, or once their total time reaches sampleFor.
	maxSamples, sampleFor = 3, 1500 * time.Millisecond
	// A transfer is sent in concurrent chunks, so that encoding and round trips overlap with sending.
	chunkBytes, maxChunks = 1 << 20, 32
)

// Send transmits a payload over a link, and returns once the other end has acknowledged it. It is called concurrently.
type Send func(payload []byte) error

// Latency returns half of the shortest of several round trips. It is positive even with a coarse clock.
func Latency(send Send) (time.Duration, error) {
	shortest := time.Duration(math.MaxInt64)
	end := time.Now().Add(pingFor)
	for i := 0; i < minPings || i < maxPings && time.Now().Before(end); i++ {
		began := time.Now()
		if err := send(nil); err != nil {
			return 0, err
		}
		shortest = min(shortest, time.Since(began))
	}
	return max(shortest/2, 1), nil
}

// Rate measures the bandwidth of a link in bits per second. Only long transfers count. The shorter ones before them
// open TCP's window, and use up any burst that a traffic shaper allows.
func Rate(send Send, latency time.Duration) (best float64, err error) {
	chunk := make([]byte, chunkBytes)
	samples, sampled := 0, time.Duration(0)
	for size := minBytes; samples < maxSamples && sampled < sampleFor; {
		var g errgroup.Group
		g.SetLimit(maxChunks)
		began := time.Now()
		for sent := 0; sent < size; sent += chunkBytes {
			g.Go(func() error { return send(chunk[:min(size, chunkBytes)]) })
		}
		if err := g.Wait(); err != nil {
			return 0, err
		}

		took := max(time.Since(began)-2*latency, time.Millisecond)
		if took < max(minTransfer, 8*latency) && size < maxBytes {
			size *= 2
			continue
		}
		best = max(best, 8*float64(size)/took.Seconds())
		samples++
		sampled += took
	}
	return best, nil
}
