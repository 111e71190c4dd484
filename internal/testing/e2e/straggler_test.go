package e2e

import (
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/audittest"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// TestSlowWorkerLeaves checks that a worker that slows the others down is taken out of
// the job, and that the result stays the same.
func TestSlowWorkerLeaves(t *testing.T) {
	tier.From(t, tier.All)
	if len(tensor.ISAs()) < 2 {
		t.Skip("this machine has no fast kernels")
	}
	c := newCluster(t, 1, 1)
	c.startWorker("slow", "LOCKSTEP_ISA=portable")
	job := c.finish(c.submit(jobFile, long, "workers.min=1"))
	if n := audittest.Committed(t, c.auditFile("slow")); n == 0 || n > longSteps/2 {
		t.Errorf("the slow worker did %d of %d steps", n, longSteps)
	}
	if want := train(t, nil, "--workers", "1", "--set", long); job.GetWeightsSha256() != want.WeightsSHA256 {
		t.Errorf("weights %s, want %s", job.GetWeightsSha256(), want.WeightsSHA256)
	}
}
