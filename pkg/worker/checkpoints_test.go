package worker

import (
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/pkg/worker/internal/disk"
)

// TestCheckpointsByTime follows jobs through a day or a million steps, and checks the work at risk and the cost of saving.
func TestCheckpointsByTime(t *testing.T) {
	for name, c := range map[string]struct {
		step, pause   time.Duration
		stepsPerEpoch int
		maxAtRisk     time.Duration
		maxCost       float64
	}{
		"LoRA":               {2 * time.Second, 50 * time.Millisecond, 1 << 30, time.Minute, 0.001},
		"full fine-tuning":   {20 * time.Second, 5 * time.Second, 1 << 30, 3 * time.Minute, 0.031},
		"a model of 5 GB":    {time.Minute, 30 * time.Second, 1 << 30, 9 * time.Minute, 0.056},
		"steps of 6 minutes": {6 * time.Minute, 20 * time.Second, 1 << 30, 6 * time.Minute, 0.056},
		"a very slow disk":   {time.Minute, 3 * time.Minute, 1 << 30, 30 * time.Minute, 0.1},
		"short epochs":       {100 * time.Millisecond, time.Second, 20, 34 * time.Second, 0.031},
		"tiny epochs":        {time.Millisecond, time.Millisecond, 1, time.Second, 0.002},
		"epochs of 10 s":     {time.Second, 100 * time.Millisecond, 10, 10 * time.Second, 0.01},
	} {
		var unsaved, atRisk, trained, paused time.Duration
		pause := (&saver{Saver: &disk.Saver{}, pause: c.pause}).expectedPause(&replica{})
		for step := 1; trained < 24*time.Hour && step < 1e6; step++ {
			unsaved, trained = unsaved+c.step, trained+c.step
			if atRisk = max(atRisk, unsaved); checkpointDue(unsaved, c.step, pause, step%c.stepsPerEpoch == 0) {
				unsaved, paused = 0, paused+c.pause
			}
		}
		if cost := float64(paused) / float64(trained); atRisk > c.maxAtRisk || cost > c.maxCost {
			t.Errorf("%s: %s at risk, at a cost of %.3f; want at most %s and %.3f", name, atRisk, cost, c.maxAtRisk, c.maxCost)
		}
	}
}
