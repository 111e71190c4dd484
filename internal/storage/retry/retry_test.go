package retry

import (
	"context"
	"io"
	"testing"
	"time"
)

func TestPausesDoubleUntilAnAttemptMakesProgress(t *testing.T) {
	var pauses []time.Duration
	policy := Policy{
		Attempts: 10,
		Backoff:  time.Second,
		Repeats:  func(error, int) bool { return true },
		Wait: func(_ context.Context, _ error, pause time.Duration) error {
			pauses = append(pauses, pause)
			return nil
		},
	}

	// Every attempt fails, but the fourth makes progress first.
	err := policy.Do(t.Context(), func() (bool, error) { return len(pauses) == 3, io.ErrUnexpectedEOF })
	if want := "unexpected EOF (tried 10 times)"; err == nil || err.Error() != want {
		t.Errorf("got the error %v, want %q", err, want)
	}

	wantSeconds := []float64{1, 2, 4, 1, 2, 4, 8, 16, 32, 64, 64, 64}
	if len(pauses) != len(wantSeconds) {
		t.Fatalf("got the pauses %v, want %d of them", pauses, len(wantSeconds))
	}
	for i, want := range wantSeconds {
		if got := pauses[i].Round(time.Millisecond).Seconds(); got < want || got > 1.5*want {
			t.Errorf("pause %d lasts %v s, want %v to %v s", i, got, want, 1.5*want)
		}
	}
}
