package worker

import (
	"fmt"
	"testing"

	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

func TestCheckpointInterval(t *testing.T) {
	for name, c := range map[string]struct {
		ids, stepsPerEpoch int
		lazy               bool
		more               string // fields of the job
		wantEpochs         int    // 0 is every epoch
	}{
		"a small model":    {1000, 2, true, "", 0},
		"long epochs":      {400_000, 500, false, "", 0},
		"short epochs":     {400_000, 20, false, "", 8},
		"local steps":      {400_000, 20, false, "local_steps: 4", 0},
		"a lazy optimizer": {400_000, 1000, true, "", 10},
	} {
		spec, err := job.Reader{}.Decode("job.yaml", fmt.Appendf(nil, `
name: ratings
data: {format: csv, train: a.csv, target: y, columns: {user: id}}
model: [{embedding: {dim: 64, column: 0}}, {dense: 1}]
loss: mse
optimizer: {adam: {lazy: %t}}
steps: 10
global_batch: 1024
%s
`, c.lazy, c.more), nil)
		if err != nil {
			t.Fatal(err)
		}
		plan, err := spec.CheckInput(nn.Input{Shape: []int{1}, Tokens: c.ids, Target: nn.Target{Kind: nn.TargetValue}}, c.stepsPerEpoch)
		if err != nil {
			t.Fatal(err)
		}
		if got, want := checkpointInterval(plan, spec.GlobalBatch, c.stepsPerEpoch), c.wantEpochs*c.stepsPerEpoch; got != want {
			t.Errorf("%s: a checkpoint every %d steps, want %d", name, got, want)
		}
	}
}
