// Package slowlink chooses message sizes and timeouts for transfers over links that may be slow.
//
// gRPC delivers only whole messages, so a receiver sees progress only once per message. A sender sees even less. Its
// first Window bytes go straight into buffers, and data can still be arriving long after it has sent the last byte.
package slowlink

import "time"

const (
	// MinRate is the lowest rate that timeouts allow for, in bytes per second: 32 kbit/s.
	MinRate = 4 << 10
	// Window is the flow-control window: the number of bytes that a client may send before the coordinator has read
	// them.
	Window = 4 << 20
	// MaxChunk is the largest number of bytes of a file in one message.
	MaxChunk = 1 << 20
	// Chunk sizes between smallChunk and minLargeChunk are avoided, because gRPC zeroes a whole 1 MiB buffer for every
	// message above 32 KiB.
	smallChunk, minLargeChunk = 31 << 10, 256 << 10
	// rampUp is added to the elapsed time when the rate is estimated. It keeps the first chunks small, while the bytes
	// sent so far may all still be in buffers.
	rampUp = 32 * time.Second
)

// Time returns how long the given number of bytes take to arrive at MinRate.
func Time(bytes int64) time.Duration { return time.Duration(bytes/MinRate) * time.Second }

// Meter estimates the rate of a link from what a sender has sent.
type Meter struct {
	began time.Time
	sent  int64
}

// NewMeter returns the Meter of a transfer that begins now.
func NewMeter() *Meter { return &Meter{began: time.Now()} }

// Add records that bytes were sent.
func (m *Meter) Add(bytes int) { m.sent += int64(bytes) }

// Chunk returns the size in bytes for the next message. On a fast link it approaches the amount that the link carries
// in one second, up to MaxChunk.
func (m *Meter) Chunk() int64 {
	rate := int64(float64(m.sent) / (time.Since(m.began) + rampUp).Seconds())
	if rate < minLargeChunk {
		return smallChunk
	}
	return min(rate, MaxChunk)
}

// Backlog returns how long the bytes that are still in buffers may take to arrive, if the link slows to half its rate.
func (m *Meter) Backlog() time.Duration {
	buffered := min(m.sent, Window+MaxChunk)
	rate := float64(m.sent-buffered) / (time.Since(m.began) + time.Millisecond).Seconds()
	return time.Duration(float64(buffered) / max(rate/2, MinRate) * float64(time.Second))
}
