package worker

import (
	"sync"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/perf/timeline"
)

// cpuWait measures which fraction of the time the worker's threads wait for a CPU. That distinguishes a worker whose
// cores are shared or busy from one that is slow by itself. It is safe for concurrent use.
//
// A nil cpuWait always reports 0. It serves a worker that is embedded in another program, because the measurement
// covers all threads of the process.
type cpuWait struct {
	times   *timeline.Recorder
	threads int // the number of compute threads that can run at the same time

	mu          sync.Mutex // guards the fields below
	jobBegan    cpuReading
	windowBegan cpuReading
	windowEnds  time.Time
	lastWindow  float64
}

// cpuReading holds the totals of the worker's threads, and the CPU time that its training could have used so far.
type cpuReading struct {
	threads machine.ThreadTimes
	usable  time.Duration
}

func (c *cpuWait) read() cpuReading {
	t := c.times.Totals()
	return cpuReading{machine.ReadThreadTimes(), time.Duration(c.threads) * (t.At - t.Time[timeline.Idle])}
}

func (r cpuReading) since(earlier cpuReading) float64 {
	return r.threads.WaitSince(earlier.threads, r.usable-earlier.usable)
}

// recent returns the fraction during the last complete loadWindow.
func (c *cpuWait) recent() float64 {
	if c == nil {
		return 0
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if now := time.Now(); now.After(c.windowEnds) {
		reading := c.read()
		c.lastWindow = reading.since(c.windowBegan)
		c.windowBegan, c.windowEnds = reading, now.Add(loadWindow)
	}
	return c.lastWindow
}

// beginJob starts the measurement for [cpuWait.inJob].
func (c *cpuWait) beginJob() {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.jobBegan = c.read()
}

// inJob returns the fraction since the worker's latest job began. Benchmarks need it, as they may be shorter than a
// loadWindow.
func (c *cpuWait) inJob() float64 {
	if c == nil {
		return 0
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.read().since(c.jobBegan)
}
