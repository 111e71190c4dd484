package nn

import (
	"testing"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// The estimate agrees with what a trainer really takes.
func TestMemory(t *testing.T) {
	const rows, lanes = 500, 2
	for name, n := range networks() {
		plan := mustPlan(t, n.spec, n.in)
		took := newTrainer(t, plan, rows, lanes).exec.run.Mem.Arena.Used()
		if got := plan.Memory(rows, lanes); got > 1.02*float64(took) || got < 0.9*float64(took) {
			t.Errorf("%s: estimated %.0f bytes, took %d", name, got, took)
		}
	}
}

// ThreadMemory covers the scratch memory of attention, and is not far above it.
func TestThreadMemory(t *testing.T) {
	tier.From(t, tier.CI)
	in := inputOf(Value{Shape: []int{8192, 3}}, Target{Kind: TargetClass, Classes: 3})
	for _, kind := range []string{"attention", "dot_product_attention"} {
		plan := mustPlan(t, classSpec(1, layers(l(kind), l("flatten"), l("dense", "units", 3))), in)
		eng := newEngineOf(t, tensor.Config{Threads: 1})
		tr, err := NewTrainer(eng, plan, 1, 1)
		if err != nil {
			t.Fatal(err)
		}
		tr.Init()
		if err := tr.Gradient(makeBatch(in, 0, 1), nil); err != nil {
			t.Fatal(err)
		}
		if used, estimate := float64(4*cap(eng.Scratch(0))), plan.ThreadMemory(); used > estimate+2*machine.LargePage || used < estimate/2 { // a buffer is rounded and aligned to large pages
			t.Errorf("%s uses %.0f bytes, and the estimate is %.0f", kind, used, estimate)
		}
	}
}
