package resolve_test

import (
	"fmt"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/jobs/resolve"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

func TestPlansExpectAMissingMachine(t *testing.T) {
	t.Parallel()
	root := textRoot(t)
	plan := func(sets ...string) *job.Spec {
		return resolved(t, root, nextCharacter, append([]string{"scale={machines: 4, cores: 1, network: 10Gbit}", adjustAll}, sets...)...).Spec
	}

	for _, machines := range []int{4, 8} {
		s, left := plan(fmt.Sprint("scale.machines=", machines)), machines-1
		busiest, equal := (s.Lanes+left-1)/left, float64(s.Lanes)/float64(left)
		if s.Scale.Planned != machines || s.Lanes%machines != 0 || float64(busiest) > 1.35*equal {
			t.Errorf("without one of %d machines, another computes %d of %d lanes", s.Scale.Planned, busiest, s.Lanes)
		}
	}

	for set, want := range map[string]int{"scale.machines=2": 2, "scale.adjust=[global_batch, lr, warmup, epochs]": 1} {
		if s := plan(set); s.Lanes != want {
			t.Errorf("%s: %d lanes, want %d", set, s.Lanes, want)
		}
	}
}

// More quantized lanes send more bits, so a job that waits for its links gets fewer lanes.
func TestPlansWeighTheCostOfLanes(t *testing.T) {
	t.Parallel()
	root := tuningRoot(t)
	for network, want := range map[string]int{"3Mbit": 16, "1Gbit": 32} {
		if j := resolved(t, root, tuningJob(), slowEight, "workers.min=8", "scale.network="+network); j.Spec.Scale.Planned != 8 || j.Spec.Lanes != want {
			t.Errorf("%s: %s, want %d lanes", network, planSummary(j), want)
		}
	}
}

// A record of this network has 24 MB of activations, so a lane of 256 records needs more memory than a plan may use.
func TestPlansSplitLanesThatNeedTooMuchMemory(t *testing.T) {
	t.Parallel()
	const wide = `name: wide
data: {format: csv, train: numbers.csv, target: y, columns: {y: number}}
model: [{dense: 3000000}, relu, {dense: 1}]
loss: mse
optimizer: {adam: 0.001}
global_batch: 32
lanes: 1
epochs: 1000
`
	root, cluster := scaleRoot(t), job.Scale{Machines: 8, Cores: 1, BitsPerSecond: 1e6, Adjust: job.AdjustableSettings()}
	if got := 32 * resolve.NewPlanner(fitted(resolved(t, root, wide)), cluster).BestGrowth(8); got != 2048 {
		t.Errorf("the plan has a batch of %d for eight machines, want 2048", got)
	}
}

// A worker of this job computes its four lanes in four passes, and only the last of them overlaps with the all-reduce.
// The planner compares its plans with the unchanged job, so it must account for that in both.
func TestTheUnchangedJobIsEstimatedLikeAPlan(t *testing.T) {
	t.Parallel()
	const wide = `name: wide
data: {format: csv, train: numbers.csv, target: y, columns: {y: number}}
model: [{dense: 3000000}, relu, {dense: 1}]
loss: mse
optimizer: {adam: 0.001}
global_batch: 256
lanes: 8
epochs: 10
workers: {min: 2}
`
	root, cluster := scaleRoot(t), job.Scale{Machines: 2, Cores: 1, BitsPerSecond: 1e9}
	j := fitted(resolved(t, root, wide))
	p := resolve.NewPlanner(j, cluster)
	if unchanged, asPlan := p.UnchangedSeconds(), p.VariantSeconds(j, 2); unchanged != asPlan {
		t.Errorf("the job takes %g s unchanged, but %g s as a plan", unchanged, asPlan)
	}
}
