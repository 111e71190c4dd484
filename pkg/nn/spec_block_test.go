package nn

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/engine/schema"
)

// A tie is resolved like from, in each repetition, without changing the block.
func TestExpandResolvesTies(t *testing.T) {
	tie := func(name string) map[string]any { return map[string]any{"tie": name} }
	got, err := schema.Expand([]Node{
		{Kind: "dense", Name: "outer"},
		schema.Repeat("b", 2, Node{Kind: "dense", Name: "own", Fields: tie("outer")}, schema.Residual([]Node{{Kind: "dense", Fields: tie("own")}})),
	})
	want := []Node{{Kind: "dense", Name: "outer"}}
	for _, b := range []string{"b.0", "b.1"} {
		path := " (in " + b + ")"
		want = append(want, Node{Kind: "dense", Name: b + ".own", Fields: tie("outer"), Path: path},
			Node{Kind: "dense", Name: b + ".dense", Fields: tie(b + ".own"), Path: path},
			Node{Kind: "add", Name: b + ".add", From: []string{b + ".dense", b + ".own"}, Path: path, Blocks: []string{b}})
	}
	want[len(want)-1].Blocks = []string{"b", "b.1"}
	if diff := cmp.Diff(want, got); err != nil || diff != "" {
		t.Errorf("error %v; layers (-want +got):\n%s", err, diff)
	}
}

func TestExpandRefusesEmptyBlocks(t *testing.T) {
	for _, block := range []Node{schema.Repeat("b", 0, Node{Kind: "relu"}), schema.Repeat("b", 2), schema.Residual(nil)} {
		if _, err := schema.Expand([]Node{block}); err == nil {
			t.Errorf("%+v was expanded", block)
		}
	}
}

// A program's own layer may have the name of a block.
func TestExpandKeepsCustomLayers(t *testing.T) {
	model := []Node{{Kind: "repeat", Fields: map[string]any{"times": 2}}}
	if got, err := schema.Expand(model); err != nil || !cmp.Equal(got, model) {
		t.Errorf("got %+v, %v", got, err)
	}
}

func TestPlansExpandBlocksAndOutputsNameThem(t *testing.T) {
	dense := makeNode("dense", "units", 2)
	spec := classSpec(1, []Node{schema.Repeat("trunk", 2, dense), schema.Repeat("head", 1, makeNode("dense"), makeNode("softmax"))})
	spec.Loss, spec.Metrics = Node{}, nil
	spec.Outputs = []Output{{From: "head", Loss: makeNode("cross_entropy")}}
	plan := mustPlan(t, spec, classInput(5, 3))
	if got := plan.Outputs()[0]; got.Name != "head" || got.Layer != "head.0.softmax" || got.Shape[0] != 5 || plan.MetricNames()[0] != "head/loss" {
		t.Errorf("output %+v with metrics %q", got, plan.MetricNames())
	}

	spec = classSpec(1, []Node{dense})
	spec.Loss, spec.Metrics = makeNode("mse"), nil
	spec.Recipe = makeNode("gan", "discriminator", []Node{schema.Residual([]Node{dense}), makeNode("dense", "units", 1)})
	if rows := mustPlan(t, spec, inputOf(Value{Shape: []int{2}}, Target{})).Table(); len(rows) != 4 || rows[2].Name != "discriminator.add" {
		t.Errorf("layers %+v", rows)
	}
}
