package survey

import (
	"errors"
	"math"
	"testing"
	"testing/synctest"
	"time"
)

func TestRounding(t *testing.T) {
	for n, want := range map[int]int{1: 1, 3: 3, 5: 4, 7: 6, 15: 16, 20: 16, 96: 96, 5000: 1024} {
		if got := usualCores(n); got != want {
			t.Errorf("%d cores become %d, want %d", n, got, want)
		}
	}
	for rate, want := range map[int64]int64{94e6: 100e6, 600e6: 500e6, 750e6: 1e9, 1.6e9: 1e9, 2.3e9: 2.5e9, 100e9: 100e9} {
		if got := usual(rate); got != want {
			t.Errorf("%d bit/s become %d, want %d", rate, got, want)
		}
	}
	for latency, want := range map[time.Duration]time.Duration{0: 0, 700e3: 200e3, 27e6: 25e6} {
		if got := (Cluster{Latency: latency}).Rounded().Latency; got != want {
			t.Errorf("%s become %s, want %s", latency, got, want)
		}
	}
}

func TestProbeFindsTheLink(t *testing.T) {
	for rate, delay := range map[float64]time.Duration{1e6: 5e6, 100e6: 50e6, 1e9: 25e6, 10e9: 100e3} {
		synctest.Test(t, func(t *testing.T) {
			wire := make(chan struct{}, 1)
			stalled := false
			send := func(payload []byte) error {
				wire <- struct{}{}
				if len(payload) > 0 && !stalled { // a busy machine
					stalled = true
					time.Sleep(500 * time.Millisecond)
				}
				time.Sleep(time.Duration(8e9 * float64(len(payload)) / rate))
				<-wire
				time.Sleep(2 * delay)
				return nil
			}

			began := time.Now()
			latency, first := Latency(send)
			got, second := Rate(send, latency)
			if err := errors.Join(first, second); err != nil || latency != delay || math.Abs(got/rate-1) > 0.05 || time.Since(began) > 5*time.Second {
				t.Errorf("%g bit/s and %s: got %g and %s after %s: %v", rate, delay, got, latency, time.Since(began), err)
			}
		})
	}
}
