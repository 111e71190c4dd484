//go:build unix

package cluster

import (
	"syscall"
	"testing"
	"time"
)

// The leader plans ten times per second, so the time must not grow with the number of pairs of workers
// and jobs. This takes about 0.5 s, and took 37 s when it did.
func TestPlanForManyWorkers(t *testing.T) {
	began := cpuTime(t)
	s, v := crowd(t, 4000, 400)
	for range 10 {
		if d := Plan(s, v); len(d) > 0 {
			t.Fatal(d[0])
		}
	}
	if took := cpuTime(t) - began; took > 15*time.Second {
		t.Errorf("starting 400 jobs and planning ten times took %s of CPU time", took)
	}
}

// cpuTime returns the user CPU time of this process, which does not grow while other processes run.
func cpuTime(t testing.TB) time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		t.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano())
}
