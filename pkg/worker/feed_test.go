package worker

import (
	"testing"
	"time"
)

func TestFailedCheckpointsOfAFedJobBackOff(t *testing.T) {
	var b saveBackoff
	now, saves := time.Unix(0, 0), 0
	for range 3600 {
		now = now.Add(time.Second)
		if !b.waits(now) {
			b.saved(now, time.Millisecond)
			saves++
		}
	}
	if saves < 55 || saves > 70 {
		t.Errorf("%d checkpoints in an hour, want about one per minute", saves)
	}

	b.saved(now, time.Millisecond)
	b.succeeded()
	if b.waits(now.Add(pollInterval)) {
		t.Error("it still backs off after a success")
	}
}
