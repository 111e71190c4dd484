package slowlink

import (
	"testing"
	"testing/synctest"
	"time"
)

// transfer sends 100 MiB through a full window, and returns the meter and the longest time that a chunk took.
func transfer(t *testing.T, rate float64) (m *Meter, slowest time.Duration) {
	takes := func(bytes int64) time.Duration { return time.Duration(float64(bytes) / rate * float64(time.Second)) }
	for m = NewMeter(); m.sent < 100<<20; {
		n := m.Chunk()
		if m.Add(int(n)); m.sent > Window {
			time.Sleep(takes(n))
		}
		if slowest = max(slowest, takes(n)); m.Backlog() < takes(min(m.sent, Window)) {
			t.Fatalf("%g bytes per second: a backlog of %s after %d bytes is too short", rate, m.Backlog(), m.sent)
		}
	}
	return m, slowest
}

func TestMeterFollowsTheLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if _, slowest := transfer(t, MinRate); slowest > 40*time.Second {
			t.Errorf("a chunk takes %s on the slowest link", slowest)
		}
		if m, _ := transfer(t, 100e6); m.Chunk() != MaxChunk || m.Backlog() > time.Second {
			t.Errorf("a fast link has chunks of %d bytes and a backlog of %s", m.Chunk(), m.Backlog())
		}
	})
}
