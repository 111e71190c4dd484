package worker

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockstep-ml/lockstep/internal/perf/timeline"
	"github.com/lockstep-ml/lockstep/internal/transport/session"
)

func TestWarningOfSlowStart(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		trip, computing, waiting time.Duration
		bytes                    int
		want                     bool
	}{
		"it matters":        {50 * ms, time.Second, 500 * ms, 2e6, true},
		"tuned connections": {0, time.Second, 500 * ms, 2e6, false},
		"short pauses":      {50 * ms, 100 * ms, 500 * ms, 2e6, false},
		"long steps":        {50 * ms, 10 * time.Minute, time.Minute, 15e8, false},
		"few bytes":         {50 * ms, time.Second, 500 * ms, 1e4, false},
		"no wait":           {50 * ms, time.Second, ms, 2e6, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			outbox, times := session.NewOutbox(), timeline.New()
			s := &slowStart{warning: session.NewWarning("topic", outbox), trip: c.trip}
			for range 3 {
				times.Enter(timeline.Forward)
				time.Sleep(c.computing)
				times.Enter(timeline.Waiting)
				time.Sleep(c.waiting)
				times.Summed(times.Now()-c.waiting, c.bytes)
				s.stepped("j", times)
			}
			outbox.Begin()
			if text := outbox.Next().GetNote().GetMessage(); strings.Contains(text, "tcp_slow_start_after_idle=0") != c.want {
				t.Errorf("%s: the warning is %q", name, text)
			}
		})
	}
}
