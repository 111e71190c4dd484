package planning

import (
	"testing"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/perf/cost"
)

// A trial on workers that the scheduler refuses would never start.
func TestBenchmarkCountsOnlyWorkersThatCanRunIt(t *testing.T) {
	memory := cost.NewMemory(8, func(lanes int) float64 { return float64(100 * lanes) }, 0)
	op := &cluster.Submit{Lanes: 8, MaxWorkers: 8, MinLevel: 10, Cost: cost.Job{Lanes: 8, Forward: 1e12, Memory: memory}}
	half := cluster.Worker{Level: 10, Memory: 400}
	got := stepSeconds(op, []cluster.Worker{half, {Level: 9}, half, {Level: 10, Memory: 50}, half}, cost.Link{})
	if len(got) != 3 || got[0] != 0 || got[2] <= 0 || got[1] <= got[2] {
		t.Errorf("got %v", got)
	}
}
