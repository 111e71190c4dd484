package watchdog

import (
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/replica"
)

func TestWatchdogSparesSlowLeaders(t *testing.T) {
	for name, c := range map[string]struct {
		begin              func(*Loop)
		checkEvery         time.Duration
		stepEvery, applies int // in checks
		alarms             int
	}{
		"not leading":           {(*Loop).End, time.Second, 1000, 1000, 0},
		"busy":                  {(*Loop).Step, time.Second, 29, 1000, 0},
		"starved":               {(*Loop).Step, 3 * time.Second, 100, 1000, 0},
		"behind a long queue":   {(*Loop).AwaitRaft, time.Second, 1000, 100, 0},
		"always slow":           {(*Loop).Step, time.Second, 100, 1000, 2},
		"blocked, Raft goes on": {(*Loop).Step, time.Second, 1000, 1, 1},
		"Raft is blocked":       {(*Loop).AwaitRaft, time.Second, 1000, 1000, 1},
	} {
		var w Watchdog
		now, changed := time.Unix(0, 0), replica.New()
		for i := range 1001 {
			if i%c.stepEvery == 0 {
				c.begin(&w.Scheduling)
			}
			if i%c.applies == 0 {
				changed.Notify()
			}
			now = now.Add(c.checkEvery)
			_ = w.Check(now, changed.Changed()) // it counts its alarms
		}
		if w.alarms != c.alarms {
			t.Errorf("%s: %d alarms, want %d", name, w.alarms, c.alarms)
		}
	}
}
