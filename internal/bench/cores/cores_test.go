package cores

import (
	"math"
	"os"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

func TestSimulateNamesTheCause(t *testing.T) {
	even := slices.Repeat([]float64{1e-3}, 64)
	for name, c := range map[string]struct {
		op      Op
		alone   float64
		speedup float64
		lost    Lost
	}{
		"even parts":      {Op{Parts: even}, 64e-3, 64, Lost{}},
		"serial code":     {Op{Before: 1e-3, Parts: even}, 65e-3, 32.5, Lost{Serial: 0.49}},
		"too few parts":   {Op{Parts: even[:16]}, 16e-3, 16, Lost{Imbalance: 0.75}},
		"added work":      {Op{Parts: even}, 32e-3, 32, Lost{Overhead: 0.5}},
		"large operands":  {Op{Parts: even, Unique: 1280e6}, 64e-3, 16, Lost{Memory: 0.75}},
		"shared operands": {Op{Parts: even, Unique: 1e6, Read: 1280e6}, 64e-3, 32, Lost{Memory: 0.5}},
	} {
		r := (&Trace{Threads: 64, Ops: []Op{c.op}}).Simulate(c.alone)
		got, want := r.Lost, c.lost
		off := max(math.Abs(r.SimulatedSpeedup/c.speedup-1), math.Abs(got.Serial-want.Serial), math.Abs(got.Imbalance-want.Imbalance),
			math.Abs(got.Overhead-want.Overhead), math.Abs(got.Memory-want.Memory), got.Sync)
		if all := r.SimulatedSpeedup/64 + got.Serial + got.Imbalance + got.Overhead + got.Sync + got.Memory; off > 0.01 || math.Abs(all-1) > 1e-9 {
			t.Errorf("%s: %+v", name, r)
		}
	}
}

func TestKeepFaster(t *testing.T) {
	var trace Trace
	for _, ops := range [][]Op{
		{{Parts: []float64{1}}, {Parts: []float64{1, 1}}}, // has an operation that the others lack
		{{Before: 2, Parts: []float64{3, 9}}},
		{{Before: 7, Parts: []float64{8, 4}}},
		{{Parts: []float64{1}}, {Parts: []float64{1, 1}}},
	} {
		trace.KeepFaster(ops)
	}
	if got := trace.Work(); got != 9 {
		t.Errorf("%g s, want 2+3+4", got)
	}
}

func TestRun(t *testing.T) {
	const dir = "../../../examples/digits"
	text, err := os.ReadFile(dir + "/job.yaml")
	if err != nil {
		t.Fatal(err)
	}
	for _, set := range []string{"gradients=int8", "local_steps=2"} {
		spec, err := job.Decode("job.yaml", text, []string{"data.train.take=512", set})
		if err != nil {
			t.Fatal(err)
		}
		j, err := prepare.Outline(t.Context(), spec, dir)
		if err != nil {
			t.Fatal(err)
		}
		results, err := Run(t.Context(), j, []int{1, MaxCores}, 1, func(int) {})
		if machine.ThreadTime() == 0 && err != nil && strings.Contains(err.Error(), "Linux") {
			return // refused, as it should be
		}
		if err != nil {
			t.Fatal(err)
		}
		one, all := results[0], results[1]
		if math.Abs(one.SimulatedSpeedup-1) > 1e-9 || one.MeasuredSpeedup != 1 || one.Forks != 0 {
			t.Errorf("%s, one core: %+v", set, one)
		}
		named := slices.ContainsFunc(all.Places, func(p Place) bool { return strings.HasPrefix(p.Name, "layer.") })
		if got := one.SimulatedSeconds / all.SimulatedSeconds; math.Abs(got/all.SimulatedSpeedup-1) > 1e-9 {
			t.Errorf("%s: the times give a speed-up of %g, not %g", set, got, all.SimulatedSpeedup)
		}
		if all.Forks == 0 || !named || (all.MeasuredSpeedup > 0) != (min(machine.Threads(), runtime.NumCPU()) >= MaxCores) {
			t.Errorf("%s, %d cores: %+v", set, MaxCores, all)
		}
	}
}
