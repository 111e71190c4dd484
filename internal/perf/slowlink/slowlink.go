// Package slowlink sizes the messages and the timeouts of a transfer whose link may be slow.
//
// gRPC delivers only whole messages, so a receiver sees progress once per message. A sender sees even less: its first
// Window bytes go into buffers at once, and arrive long after it has sent the last one.
package slowlink

import "time"

const (
	// MinRate is the lowest rate that timeouts allow for, in bytes per second: 32 kbit/s.
	MinRate = 4 << 10
	// Window is the number of bytes that a coordinator lets a caller send before it has read them.
	Window = 4 << 20
	// MaxChunk is the largest number of bytes of a file in one message.
	MaxChunk = 1 << 20
	// gRPC clears a whole MiB for every message above 32 KiB, so no chunk has a size between these two.
	smallChunk, minLargeChunk = 31 << 10, 256 << 10
	// rampUp keeps chunks small while the bytes that were sent may all still be in buffers.
	rampUp = 32 * time.Second
)

// Time returns how long a number of bytes may take to arrive.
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

// Chunk returns the size of the next message. On a fast link, it tends to what the link carries in a second.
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
