package explain

import (
	"encoding/json"
	"math"
	"os"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/records"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

func node(kind string, fields map[string]any) nn.Node { return nn.Node{Kind: kind, Fields: fields} }

func embedding(name string, dim, column int64) nn.Node {
	return nn.Node{Kind: "embedding", Name: name, From: []string{"input"}, Fields: map[string]any{"dim": dim, "column": column}}
}

func dense(units int64) nn.Node { return node("dense", map[string]any{"units": units}) }

func engine(t *testing.T) *tensor.Engine {
	t.Helper()
	e, err := tensor.New(tensor.Config{Threads: 1})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(e.Close)
	return e
}

func spec(model ...nn.Node) nn.Spec {
	return nn.Spec{Model: model, Loss: node("cross_entropy", nil), Optimizer: node("sgd", nil), Lanes: 4, Epochs: 1, StepsPerEpoch: 1, Exact: true}
}

// TestCaptum compares with testdata/captum.json, which testdata/golden.py makes. Dropout,
// which training would use, must not matter.
func TestCaptum(t *testing.T) {
	text, err := os.ReadFile("testdata/captum.json")
	if err != nil {
		t.Fatal(err)
	}
	var cases map[string]struct {
		Weights []struct {
			Shape  []int
			Values []float32
		}
		Input        []float32
		Effects, Map []float64
	}
	if err := json.Unmarshal(text, &cases); err != nil {
		t.Fatal(err)
	}
	conv := func(filters int64, same bool) nn.Node {
		return node("conv2d", map[string]any{"filters": filters, "kernel": int64(3), "same": same})
	}
	class := func(n int) nn.Target { return nn.Target{Kind: nn.TargetClass, Classes: n} }
	for name, c := range map[string]struct {
		spec nn.Spec
		in   nn.Input
	}{
		"table": {spec(dense(8), node("tanh", nil), node("dropout", nil), dense(3)), records.Input(nn.Value{Shape: []int{5}}, class(3))},
		"picture": {spec(conv(3, true), node("relu", nil), node("max_pool", map[string]any{"size": int64(2)}), conv(4, false), node("relu", nil),
			node("flatten", nil), dense(3)), records.Input(nn.Value{Shape: []int{1, 8, 8}}, class(3))},
		"text": {spec(node("embedding", map[string]any{"dim": int64(4)}), node("flatten", nil), dense(8), node("tanh", nil), dense(2)),
			records.Input(nn.Value{Shape: []int{6}, Tokens: 20}, class(2))},
		"ids": {spec(embedding("user", 4, 0), embedding("film", 4, 1), embedding("both", 3, -1), nn.Node{Kind: "flatten", Name: "flat"},
			nn.Node{Kind: "concat", From: []string{"user", "film", "flat"}}, dense(8), node("tanh", nil), dense(2)),
			records.Input(nn.Value{Shape: []int{2}, Tokens: 12}, class(2))},
	} {
		t.Run(name, func(t *testing.T) {
			want := cases[name]
			var weights []nn.Tensor
			for _, w := range want.Weights {
				weights = append(weights, nn.Tensor{Shape: w.Shape, F32: w.Values})
			}
			var tokens []int32
			if c.in.AllFeatures()[0].Tokens > 0 {
				for _, v := range want.Input {
					tokens = append(tokens, int32(v))
				}
			}
			e, err := New(engine(t), c.spec, c.in, weights, Input, 0)
			if err != nil {
				t.Fatal(err)
			}
			got, err := effects(t, e, want.Input, tokens)
			compare(t, "effects", want.Effects, got, err)
			if want.Map == nil {
				return
			}
			if e, err = New(engine(t), c.spec, c.in, weights, Pictures, 0); err != nil {
				t.Fatal(err)
			}
			got, err = e.Map(want.Input, 1)
			compare(t, "map", want.Map, got, err)
		})
	}
}

// effects returns the effects on class 1 of a record with one input, against a baseline of zeros.
func effects(t *testing.T, e *Explainer, x []float32, tokens []int32) ([]float64, error) {
	a, err := e.Effects(t.Context(), []nn.Column{{F32: x, I32: tokens}}, []nn.Column{{F32: make([]float32, len(x)), I32: make([]int32, len(tokens))}}, 1)
	if err != nil {
		return nil, err
	}
	return a.Effects[0], nil
}

// The score rises within a small fraction of a step, which the first points all miss.
func TestStepsAreRefinedWhereTheScoreJumps(t *testing.T) {
	s := spec(dense(1), node("tanh", nil), node("dense", map[string]any{"units": int64(2), "bias": false}))
	weights := []nn.Tensor{{Shape: []int{1, 2}, F32: []float32{3000, 1000}}, {Shape: []int{1}, F32: []float32{-2000}}, {Shape: []int{2, 1}, F32: []float32{0, 1}}}
	e, err := New(engine(t), s, records.Input(nn.Value{Shape: []int{2}}, nn.Target{Kind: nn.TargetClass, Classes: 2}), weights, Input, 0)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := effects(t, e, []float32{1, 1}, nil); err != nil || math.Abs(got[0]-1.5) > 0.03 || math.Abs(got[1]-0.5) > 0.01 {
		t.Errorf("effects %v, %v; want 1.5 and 0.5", got, err)
	}
}

func compare(t *testing.T, what string, want, got []float64, err error) {
	t.Helper()
	if err != nil || len(got) != len(want) {
		t.Fatalf("%s: %d numbers, want %d: %v", what, len(got), len(want), err)
	}
	largest := 0.0
	for _, w := range want {
		largest = max(largest, math.Abs(w))
	}
	for i, w := range want {
		if d := math.Abs(got[i] - w); d > 1e-3*largest || largest == 0 {
			t.Errorf("%s: number %d is %v, Captum says %v", what, i, got[i], w)
		}
	}
}

func TestWhatCannotBeExplained(t *testing.T) {
	in := records.Input(nn.Value{Shape: []int{3}}, nn.Target{Kind: nn.TargetClass, Classes: 2})
	if _, err := New(engine(t), spec(dense(2)), in, nil, Pictures, 0); err == nil {
		t.Error("a map of a network without images")
	}
}

func TestAJobThatListsItsOnlyOutput(t *testing.T) {
	s := spec(nn.Node{Kind: "dense", Name: "class", Fields: map[string]any{"bias": false}})
	s.Loss, s.Outputs = nn.Node{}, []nn.Output{{From: "class", Loss: s.Loss}}
	in := records.Input(nn.Value{Shape: []int{2}}, nn.Target{Kind: nn.TargetClass, Classes: 2})
	e, err := New(engine(t), s, in, []nn.Tensor{{Shape: []int{2, 2}, F32: []float32{0, 0, 3, 0}}}, Input, 0)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := effects(t, e, []float32{1, 1}, nil); err != nil || got[0] <= 0 || got[1] != 0 {
		t.Errorf("effects %v, %v; want one of the first input alone", got, err)
	}
}

// Each patch is one pixel, and attention is uniform, so a patch's effect follows its own sign.
func TestGradCAMOfAVisionTransformer(t *testing.T) {
	s := spec(node("conv2d", map[string]any{"filters": int64(2), "kernel": int64(1), "bias": false}), node("reshape", map[string]any{"shape": []any{2, 6}}),
		node("transpose", nil), node("class_token", nil), node("layer_norm", nil), node("dense", map[string]any{"units": int64(3), "bias": false}),
		node("dot_product_attention", map[string]any{"heads": int64(1)}), node("sequence_pool", map[string]any{"kind": "first"}), node("dense", map[string]any{"units": int64(2), "bias": false}))
	weights := []nn.Tensor{
		{Shape: []int{2, 1, 1, 1}, F32: []float32{1, -1}}, {Shape: []int{1, 2}, F32: []float32{0, 0}},
		{Shape: []int{2}, F32: []float32{1, 1}}, {Shape: []int{2}, F32: []float32{0, 0}},
		{Shape: []int{3, 2}, F32: []float32{0, 0, 0, 0, 7, 0}}, {Shape: []int{2, 1}, F32: []float32{0, 1}},
	}
	e, err := New(engine(t), s, records.Input(nn.Value{Shape: []int{1, 2, 3}}, nn.Target{Kind: nn.TargetClass, Classes: 2}), weights, Pictures, 0)
	if err != nil {
		t.Fatal(err)
	}
	got, err := e.Map([]float32{5, -9, 0, 0, 8, -6}, 1)
	compare(t, "map", []float64{1, -1, 0, 0, 1, -1}, got, err)
	if shape := e.Shape(); shape[1] != 2 || shape[2] != 3 {
		t.Errorf("the map has the shape %v, want 2 x 3", shape[1:])
	}
}

// The members add 1*3 and 2*5 times the first input to class 1, so their mean adds 6.5.
func TestAnEnsembleIsExplainedByItsMean(t *testing.T) {
	s := spec(node("ensemble", map[string]any{"members": int64(2)}), node("ensemble_head", nil))
	weights := []nn.Tensor{{Shape: []int{2, 2}, F32: []float32{1, 1, 2, 1}}, {Shape: []int{2, 2, 2}, F32: []float32{0, 0, 3, 0, 0, 0, 5, 0}}, {Shape: []int{2, 2}, F32: make([]float32, 4)}}
	e, err := New(engine(t), s, records.Input(nn.Value{Shape: []int{2}}, nn.Target{Kind: nn.TargetClass, Classes: 2}), weights, Input, 0)
	if err != nil {
		t.Fatal(err)
	}
	got, err := effects(t, e, []float32{1, 1}, nil)
	compare(t, "effects", []float64{6.5, 0}, got, err)
}

// The running variance doubles the first input. The embedding of computed ids has no effect, and is not taken for one of tokens.
func TestPlainNormsAndComputedIds(t *testing.T) {
	s := spec(node("greater", map[string]any{"value": 5.0}), node("embedding", map[string]any{"dim": 2, "tokens": 2, "column": 0}), node("identity", nil),
		node("batch_norm", map[string]any{"affine": false, "epsilon": 1e-12}), node("dense", map[string]any{"units": 2, "bias": false}))
	s.Model[1].Name, s.Model[2] = "e", nn.Node{Kind: "add", From: []string{"input", "e"}}
	weights := []nn.Tensor{{Shape: []int{2, 2}, F32: make([]float32, 4)}, {Shape: []int{2}, F32: []float32{0, 0}}, {Shape: []int{2}, F32: []float32{0.25, 1}},
		{Shape: []int{2, 2}, F32: []float32{0, 0, 3, 0}}}
	e, err := New(engine(t), s, records.Input(nn.Value{Shape: []int{2}}, nn.Target{Kind: nn.TargetClass, Classes: 2}), weights, Input, 0)
	if err != nil {
		t.Fatal(err)
	}
	got, err := effects(t, e, []float32{1, 1}, nil)
	compare(t, "effects", []float64{6, 0}, got, err)
}

// A layer that reads the only input as "input" counts too, whatever the data calls it.
func TestInputUnderBothNames(t *testing.T) {
	s := spec(nn.Node{Kind: "add", From: []string{"input", "x"}}, node("dense", map[string]any{"units": 2, "bias": false}))
	in := records.Input(nn.Value{Shape: []int{2}}, nn.Target{Kind: nn.TargetClass, Classes: 2})
	in.Features[0].Name = "x"
	e, err := New(engine(t), s, in, []nn.Tensor{{Shape: []int{2, 2}, F32: []float32{0, 0, 3, 0}}}, Input, 0)
	if err != nil {
		t.Fatal(err)
	}
	got, err := effects(t, e, []float32{1, 1}, nil)
	compare(t, "effects", []float64{6, 0}, got, err)
}
