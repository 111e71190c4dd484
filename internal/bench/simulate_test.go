package bench

import (
	"os"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/perf/cost"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
)

// On a link so slow that computing does not matter, a step takes as long as its bytes. With Muon, workers that
// have a fast link also gather their updates, and those on the slow one rather compute all.
func TestSimulate(t *testing.T) {
	const dir, slow = "../../examples/digits", 1e4
	text, err := os.ReadFile(dir + "/job.yaml")
	if err != nil {
		t.Fatal(err)
	}
	if machine.ThreadTime() == 0 {
		return // only Linux and macOS time a thread
	}
	spec, err := job.Decode("job.yaml", text, []string{"data.train.take=512", "gradients=int8", "optimizer=muon",
		"model=[flatten, {dense: 64}, tanh, {dense: 256}, tanh, {dense: 256}, tanh, {dense: 10}]"})
	if err != nil {
		t.Fatal(err)
	}
	j, err := prepare.Outline(t.Context(), spec, dir)
	if err != nil {
		t.Fatal(err)
	}
	got, err := Simulate(t.Context(), []Setup{{j, 1, 8, cost.Link{}}, {j, 4, 8, cost.Link{BitsPerSecond: slow}}, {j, 4, 1, cost.Link{}}}, 4)
	if err != nil {
		t.Fatal(err)
	}

	alone, limited, fast, c := got[0], got[1], got[2], j.Cost()
	if alone.Step <= 0 || alone.Waiting != 0 || alone.Bytes != 0 || alone.Evaluation <= 0 || alone.Seconds < float64(c.Steps)*alone.Step {
		t.Errorf("one worker: %+v", alone)
	}
	if alone.Alone > alone.Seconds || alone.Alone < float64(c.Steps)*alone.Step || limited.Alone < 4*limited.Evaluation {
		t.Errorf("one machine that does all the work: %+v, and %+v", alone, limited)
	}
	if used := 8 * limited.Bytes / slow / limited.Step; used < 0.9 || used > 0.951 {
		t.Errorf("%+v uses %.2f of its link", limited, used)
	}
	if ratio := limited.Bytes / (1.5 * c.Bytes); ratio < 0.8 || ratio > 1.2 {
		t.Errorf("%+v sends %.2f times the bytes of the cost model", limited, ratio)
	}
	if ratio := (fast.Bytes - limited.Bytes) / (0.75 * c.GatherBytes); ratio < 0.8 || ratio > 1.2 {
		t.Errorf("%+v gathers %.2f times the bytes of the cost model", fast, ratio)
	}
}
