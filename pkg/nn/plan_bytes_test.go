package nn

import "testing"

// The estimate agrees with what a trainer really takes.
func TestMemory(t *testing.T) {
	const rows, lanes = 500, 2
	for name, n := range networks() {
		plan := mustPlan(t, n.spec, n.in)
		took := newTrainer(t, plan, rows, lanes).exec.mem.arena.Used()
		if got := plan.Memory(rows, lanes); got > 1.02*float64(took) || got < 0.9*float64(took) {
			t.Errorf("%s: estimated %.0f bytes, took %d", name, got, took)
		}
	}
}
