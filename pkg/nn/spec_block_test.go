package nn

import (
	"testing"

	"github.com/google/go-cmp/cmp"
)

// A tie is resolved like from, in each repetition, without changing the block.
func TestExpandResolvesTies(t *testing.T) {
	tie := func(name string) map[string]any { return map[string]any{"tie": name} }
	got, err := Expand([]Node{
		{Kind: "dense", Name: "outer"},
		Repeat("b", 2, Node{Kind: "dense", Name: "own", Fields: tie("outer")}, Residual([]Node{{Kind: "dense", Fields: tie("own")}})),
	})
	want := []Node{{Kind: "dense", Name: "outer"}}
	for _, b := range []string{"b.0", "b.1"} {
		path := " (in " + b + ")"
		want = append(want, Node{Kind: "dense", Name: b + ".own", Fields: tie("outer"), Path: path},
			Node{Kind: "dense", Name: b + ".dense", Fields: tie(b + ".own"), Path: path},
			Node{Kind: "add", Name: b + ".add", From: []string{b + ".dense", b + ".own"}, Path: path})
	}
	if diff := cmp.Diff(want, got); err != nil || diff != "" {
		t.Errorf("error %v; layers (-want +got):\n%s", err, diff)
	}
}

func TestExpandRefusesEmptyBlocks(t *testing.T) {
	for _, block := range []Node{Repeat("b", 0, Node{Kind: "relu"}), Repeat("b", 2), Residual(nil)} {
		if _, err := Expand([]Node{block}); err == nil {
			t.Errorf("%+v was expanded", block)
		}
	}
}

// A program's own layer may have the name of a block.
func TestExpandKeepsCustomLayers(t *testing.T) {
	model := []Node{{Kind: "repeat", Fields: map[string]any{"times": 2}}}
	if got, err := Expand(model); err != nil || !cmp.Equal(got, model) {
		t.Errorf("got %+v, %v", got, err)
	}
}
