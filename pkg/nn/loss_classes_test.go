package nn

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/engine/objective"
)

// Weights by name apply to the class of that name. The others are 1.
func TestClassWeightsByName(t *testing.T) {
	in := classInput(3, 2)
	in.Targets[0].Names = []string{"ham", "spam", "virus"}
	spec := classSpec(1, layers(l("dense", "units", 3)))
	spec.Loss = makeNode("cross_entropy", "class_weights", map[string]any{"virus": 5, "ham": 0.5})
	weigh := mustPlan(t, spec, in).g.Heads[0].Objective.(objective.ClassWeigher).Weigh
	if diff := cmp.Diff([]float32{0.5, 1, 5}, []float32{weigh(0), weigh(1), weigh(2)}); diff != "" {
		t.Errorf("weights (-want +got):\n%s", diff)
	}
	spec.Loss = makeNode("cross_entropy", "class_weights", map[string]any{"span": 5})
	if _, err := NewPlan(spec, in); err == nil || !strings.Contains(err.Error(), `there is no class "span"; did you mean "spam"?`) {
		t.Errorf("got %v", err)
	}
}

// Numbers outside 0 to 1 are not probabilities.
func TestBinaryCrossEntropyNeedsProbabilities(t *testing.T) {
	in := inputOf(Value{Shape: []int{2}}, Target{Kind: TargetValue, Low: -0.5, High: 1.9})
	spec := classSpec(1, layers(l("dense", "units", 1)))
	spec.Loss, spec.Metrics = makeNode("binary_cross_entropy"), nil
	if _, err := NewPlan(spec, in); err == nil || !strings.Contains(err.Error(), "range from -0.5 to 1.9; if the target is one of two classes") {
		t.Errorf("got %v", err)
	}
	in.Targets[0].Low, in.Targets[0].High = 0, 1
	mustPlan(t, spec, in)
}
