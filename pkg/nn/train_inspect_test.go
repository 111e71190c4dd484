package nn

import (
	"math"
	"slices"
	"strings"
	"testing"
)

// One step of plain SGD with a rate of 1 subtracts the gradients of Inspect, and leaves its buffers.
func TestInspectIsTheNextStep(t *testing.T) {
	all := networks()
	table := all["ratings"]
	table.in = inputOf(Value{Shape: []int{2}, Tokens: 100_000}, table.in.Targets[0]) // with sparse gradients
	all["table"] = table
	for _, name := range []string{"normalised", "table", "raw sum", "raw with divisor"} {
		n := all[name]
		n.spec.Optimizer = makeNode("sgd", "lr", 1)
		plan, b := mustPlan(t, n.spec, n.in), makeBatch(n.in, 0, 5, 3)
		inspected, trained := newTrainer(t, plan, 8, 2), newTrainer(t, plan, 8, 2)
		in, err := inspected.Inspect(b)
		if err != nil || trained.Evaluate(b) != nil {
			t.Fatal(name, err)
		}
		trained.EvalStats()
		inference, _, _ := trained.EvalResult()
		o, _, err := step([]*Trainer{trained}, []*Batch{b})
		if name == "raw sum" {
			o.Loss, inference = 8*o.Loss, 8*inference
		}
		if err != nil || in.Loss != o.Loss || in.InferenceLoss != inference {
			t.Errorf("%s: losses %v and %v, want %v and %v; %v", name, in.Loss, in.InferenceLoss, o.Loss, inference, err)
		}
		got := map[string][]float32{}
		for _, g := range slices.Concat(in.Gradients, in.Buffers) {
			got[g.Name] = g.F32
		}
		for i, after := range trained.ParamTensors() {
			want, before := doubles(after.F32), inspected.ParamTensors()[i]
			for k := 0; k < len(want) && !strings.Contains(after.Name, "running"); k++ {
				want[k] = float64(before.F32[k]) - want[k]
			}
			if !slices.EqualFunc(got[after.Name], want, func(a float32, b float64) bool { return math.Abs(float64(a)-b) < 1e-5 }) {
				t.Errorf("%s: %s differs from the step", name, after.Name)
			}
		}
	}
}

func TestInspectRefusesLocalSteps(t *testing.T) {
	n := rawNetworks()["raw"]
	tr := newTrainer(t, mustPlan(t, localSpec(n.spec), n.in), 8, 2)
	if _, err := tr.Inspect(makeBatch(n.in, 0, 5, 3)); err == nil || !strings.Contains(err.Error(), "remove local_steps") {
		t.Errorf("got %v", err)
	}
}
