package daemon

import (
	"testing"
	"time"
)

// Users get a timeline of each worker while a job runs.
func TestTraceOfARunningJob(t *testing.T) {
	c, job, _ := train(t)
	for _, worker := range []string{"w1", "w2"} {
		phases := map[string]int{}
		for deadline := time.Now().Add(time.Minute); min(phases["forward"], phases["waiting"], phases["ring"]) < 2; time.Sleep(50 * time.Millisecond) {
			trace, err := c.Trace(t.Context(), job, worker)
			if time.Now().After(deadline) {
				t.Fatalf("%s: %v, %v", worker, phases, err)
			}
			clear(phases)
			for _, s := range trace.GetSpans() {
				phases[s.Phase]++
			}
		}
	}
	if _, err := c.Trace(t.Context(), job, "w9"); err == nil {
		t.Error("a worker that is not there has a trace")
	}
}
