package forkjoin

import (
	"testing"
	"time"
)

func TestHelpersPollLongOnlyWithinAStep(t *testing.T) {
	const µs = time.Microsecond
	for name, c := range map[string]struct {
		threads    int
		step, jobs time.Duration // how long the step lasts, and other groups get jobs
		poll, want time.Duration
	}{
		"after a request":               {threads: 2, poll: pollTime, want: 400 * µs},
		"after a request on many cores": {threads: 128, poll: pollTime, want: 400 * µs},
		"a long wait within a step":     {threads: 64, step: time.Hour, poll: pollTime, want: 12800 * µs},
		"the step ends":                 {threads: 64, step: 3000 * µs, poll: pollTime, want: 3400 * µs},
		"small jobs":                    {threads: 64, jobs: 2000 * µs, poll: pollTime, want: 2395 * µs},
		"a shared CPU":                  {threads: 64, step: time.Hour, poll: 200 * µs, want: 4000 * µs},
	} {
		wait := patience{threads: c.threads}
		waited := c.poll
		for !wait.exhausted(time.Unix(0, 0).Add(waited), uint64(min(waited, c.jobs)), waited <= c.step) {
			waited += c.poll
		}
		if waited != c.want {
			t.Errorf("%s: the helper sleeps after %v, want %v", name, waited, c.want)
		}
	}
}
