package explain

import (
	"math"
	"slices"
	"testing"

	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// The effects on a residual transformer add up to the change of the score, and do not depend on what
// earlier texts have left in the buffers.
func TestTransformerEffectsAddUp(t *testing.T) {
	s := spec(nn.Node{Kind: "embedding", Name: "x", Fields: map[string]any{"dim": int64(4)}}, node("tanh", nil), dense(12),
		nn.Node{Kind: "dot_product_attention", Name: "heads", Fields: map[string]any{"heads": int64(2), "causal": true, "rope_theta": 50.0}},
		nn.Node{Kind: "add", From: []string{"x", "heads"}}, node("attention", nil), node("gelu", nil), node("sequence_pool", nil), dense(2))
	in := nn.Input{Features: []nn.Feature{{Name: "text", Value: nn.Value{Shape: []int{70}, Tokens: 5, Variable: true}}}, Targets: []nn.Target{{Kind: nn.TargetClass, Classes: 2}}}
	plan, err := nn.NewPlan(s, in)
	if err != nil {
		t.Fatal(err)
	}
	params, err := nn.InitialParameters(engine(t), plan)
	if err != nil {
		t.Fatal(err)
	}
	e, err := New(engine(t), s, in, params.Tensors(), Input, 0)
	if err != nil {
		t.Fatal(err)
	}
	var all [][]float64
	for _, text := range [][]int32{{1, 4, 2}, slices.Repeat([]int32{3, 1}, 35), {1, 4, 2}} {
		offsets := []int{0, len(text)}
		a, err := e.Effects(t.Context(), []nn.Column{{I32: text, Offsets: offsets}}, []nn.Column{{I32: make([]int32, len(text)), Offsets: offsets}}, 1)
		if err != nil {
			t.Fatal(err)
		}
		sum := 0.0
		for _, effect := range a.Effects[0] {
			sum += effect
		}
		if !(math.Abs(sum-a.Change) < tolerance*math.Abs(a.Change)) {
			t.Errorf("%d tokens: the effects add up to %v, want %v", len(text), sum, a.Change)
		}
		all = append(all, a.Effects[0])
	}
	if !slices.Equal(all[0], all[2]) {
		t.Errorf("effects %v after a longer text, want %v", all[2], all[0])
	}
}
