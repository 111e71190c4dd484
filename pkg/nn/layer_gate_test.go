package nn

import (
	"fmt"
	"testing"
)

// gatedSpec returns a network that multiplies an activation, named gate, by a trained or a frozen dense layer. The
// activation is fused only if no identity layer follows it.
func gatedSpec(activation string, factors []string, fused bool) Spec {
	gate := [][]any{l(activation, "name", "gate"), l("identity", "name", "input", "from", []string{"x"})}
	if !fused {
		gate = [][]any{l(activation), l("identity", "name", "gate")}
	}
	source := []string{map[bool]string{true: "input", false: "x"}[fused]}
	return classSpec(2, layers(
		l("embedding", "dim", 8, "name", "x", "lr_factor", 0.0), l("dense", "units", 70, "lora_rank", 2), gate[0], gate[1],
		l("dense", "units", 70, "name", "trained", "from", source),
		l("dense", "units", 70, "name", "frozen", "from", source, "lr_factor", 0.0),
		l("multiply", "from", factors, "name", "gated"), l("add", "from", []string{"gated", "trained", "frozen"}),
		l("sequence_pool"), l("dense", "units", 3)))
}

func TestFusingAGateChangesNoBit(t *testing.T) {
	for activation, factors := range map[string][]string{"silu": {"gate", "trained"}, "gelu_tanh": {"trained", "gate"}, "gelu": {"gate", "frozen"}} {
		for _, length := range []int{0, 4} { // fixed, and variable
			t.Run(fmt.Sprint(activation, length), func(t *testing.T) {
				in := named(encoderInput(), length > 0)
				fused, plain := mustPlan(t, gatedSpec(activation, factors, true), in), mustPlan(t, gatedSpec(activation, factors, false), in)
				if !fused.g.Nodes[2].Alias || plain.g.Nodes[2].Alias {
					t.Fatal("exactly one of the plans must fuse the activation")
				}
				if a, b := fused.Cost(nil), plain.Cost(nil); a != b {
					t.Errorf("fusing changes the cost from %+v to %+v", b, a)
				}

				got, want := newTrainer(t, fused, 16, 2), newTrainer(t, plain, 16, 2)
				for s, rows := range [][]int{{9, 7}, {0, 3}, {1, 5}} {
					b := inColumns(makeBatch(encoderInput(), s, rows...), length)
					for _, tr := range []*Trainer{got, want} {
						poison(tr.exec)
						if _, _, err := step([]*Trainer{tr}, []*Batch{b}); err != nil {
							t.Fatal(err)
						}
					}
				}
				sameState(t, got, want)
			})
		}
	}
}
