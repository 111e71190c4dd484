package runner

import (
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/fedjob"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func TestJobFileIsDecodedOnce(t *testing.T) {
	jobWith := func(line string) *pb.Job {
		return &pb.Job{SpecYaml: []byte(fedjob.Text + line), Epochs: 3, StepsPerEpoch: 40}
	}

	var c SpecCache
	for line, want := range map[string]int64{"steps: 100": 100, "steps: 90": 90, "unknown: 1": 120} {
		first := c.Spec(jobWith(line))
		if got := c.TotalSteps(jobWith(line)); got != want || c.Spec(jobWith(line)) != first {
			t.Errorf("%s: %d steps, want %d from one decoding", line, got, want)
		}
	}
}
