package nn

import (
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/engine/layer"
	"github.com/lockstep-ml/lockstep/internal/engine/record"
	"github.com/lockstep-ml/lockstep/internal/testing/alloctest"
)

// Padding at the end of a sequence changes nothing: the last position has the same output
// as in the sequence without padding.
func TestPaddingIsPassedOver(t *testing.T) {
	for _, kind := range []string{"rnn", "lstm", "gru"} {
		spec := func(steps int) *Plan {
			return mustPlan(t, classSpec(1, layers(l("embedding", "dim", 4), l(kind, "units", 5, "bidirectional", true, "padding", 0, "output", "last"),
				l("dense", "units", 3))), inputOf(Value{Shape: []int{steps}, Tokens: 6}, Target{Kind: TargetClass, Classes: 3}))
		}
		short, long := newTrainer(t, spec(4), 1, 1), newTrainer(t, spec(7), 1, 1)
		want, err := short.Predict(&Batch{Inputs: []Column{{I32: []int32{3, 1, 5, 2}}}}, 1)
		if err != nil {
			t.Fatal(err)
		}
		got, err := long.Predict(&Batch{Inputs: []Column{{I32: []int32{3, 1, 5, 2, 0, 0, 0}}}}, 1)
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: %v (%v), without padding %v", kind, got, err, want)
		}
	}
}

// Attention gives weight 0 to padding and, if it is causal, to later positions.
func TestAttentionDoesNotLook(t *testing.T) {
	plan := mustPlan(t, classSpec(1, layers(l("embedding", "dim", 4), l("attention", "heads", 2, "causal", true, "padding", 0), l("dense", "units", 3))),
		inputOf(Value{Shape: []int{5}, Tokens: 6}, Target{Kind: TargetClass, Classes: 3, Shape: []int{5}}))
	tr := newTrainer(t, plan, 2, 1)
	tokens := []int32{3, 0, 5, 0, 2, 0, 0, 1, 1, 1}
	if _, err := tr.Predict(&Batch{Inputs: []Column{{I32: tokens}}}, 2); err != nil {
		t.Fatal(err)
	}
	pass := &tr.exec.run.Step.Nets[0].Pass
	pass.Enter(1, layer.SavesNothing)
	attend := func(changed int) []float32 {
		x := pass.X(0)
		for i := range x {
			x[i] = float32(math.Sin(float64(i)))
		}
		if changed >= 0 {
			x[4*changed]++
		}
		pass.Forward()
		return slices.Clone(pass.Y())
	}
	before := attend(-1)
	for key, token := range tokens {
		after := attend(key)
		for query := range tokens {
			hidden := key/5 != query/5 || key > query || token == 0 && key != query
			if same := slices.Equal(before[4*query:][:4], after[4*query:][:4]); same != hidden {
				t.Errorf("position %d is independent of %d: %t", query, key, same)
			}
		}
	}
}

func TestAttentionMemoryIsLinear(t *testing.T) {
	memory := func(length int) float64 {
		return mustPlan(t, classSpec(1, layers(l("attention", "heads", 2), l("sequence_pool"), l("dense", "units", 3))), classInput(3, length, 8)).Memory(1, 1)
	}
	if short, long := memory(1000), memory(4000); long > 4*short {
		t.Errorf("%.0f bytes for 1,000 positions, %.0f for 4,000", short, long)
	}
}

func paddedInput(length int) Input {
	return inputOf(Value{Shape: []int{length}, Tokens: 8, Padding: record.PaddedTokens(length)}, Target{Kind: TargetClass, Classes: 3})
}

// textModels returns classifiers whose layers do not name the padding of their input.
func textModels() map[string][]Node {
	model := func(body ...[]any) []Node {
		return layers(slices.Concat([][]any{l("embedding", "dim", 4)}, body, [][]any{l("dense", "units", 3)})...)
	}
	return map[string][]Node{
		"average":   model(l("transpose"), l("global_avg_pool")),
		"attention": model(slices.Concat([][]any{l("positions", "kind", "sinusoidal"), l("attention", "heads", 2), l("layer_norm", "name", "x")}, allPools("x"))...),
		"lstm":      model(l("lstm", "units", 3, "bidirectional", true), l("tanh"), l("transpose"), l("global_max_pool")),
		"conv1d":    model(l("transpose"), l("conv1d", "filters", 3, "same", true), l("tanh"), l("conv1d", "filters", 3, "kernel", 4), l("global_avg_pool")),
		"strided":   model(l("transpose"), l("conv1d", "filters", 4, "stride", 2), l("transpose"), l("attention"), l("gru", "units", 3, "output", "last")),
	}
}

// trainPadded trains for three steps on texts of 0 to 7 tokens, padded to a length.
func trainPadded(t *testing.T, model []Node, length int) *Trainer {
	tr := newTrainer(t, mustPlan(t, classSpec(2, model), paddedInput(length)), 16, 2)
	var b *Batch
	for s := range 3 {
		b = makeBatch(paddedInput(7), s, 9, 7)
		short := b.Inputs[0].I32
		b.Inputs[0].I32 = make([]int32, b.Len()*length)
		for r := range b.Len() {
			copy(b.Inputs[0].I32[r*length:], short[r*7:][:7])
		}
		if _, _, err := step([]*Trainer{tr}, []*Batch{b}); err != nil {
			t.Fatal(err)
		}
	}
	if n := alloctest.PerRun(1, func() { _ = tr.Gradient(b, nil) }); n > 0 {
		t.Errorf("a step allocates %v times", n)
	}
	return tr
}

func TestPaddedLengthDoesNotMatter(t *testing.T) {
	models := textModels()
	models["truncated"] = layers(l("embedding", "dim", 4), l("gru", "units", 3, "truncate", 2), l("lstm", "units", 3, "bidirectional", true, "truncate", 3, "output", "last"), l("dense", "units", 3))
	for name, model := range models {
		short, long := trainPadded(t, model, 7), trainPadded(t, model, 20)
		for i, want := range short.ParamTensors() {
			near(t, name+": "+want.Name, long.ParamTensors()[i].F32, doubles(want.F32), 1e-5)
		}
		if w := long.plan.Warnings(); len(w) > 0 {
			t.Errorf("%s: %v", name, w)
		}
	}
}

// A limit that no text reaches truncates nothing, however much padding follows.
func TestTruncateDoesNotCountPadding(t *testing.T) {
	model := func(truncate int) []Node {
		return layers(l("embedding", "dim", 4), l("lstm", "units", 3, "padding", 0, "bidirectional", true, "truncate", truncate, "output", "last"), l("dense", "units", 3))
	}
	sameState(t, trainPadded(t, model(0), 20), trainPadded(t, model(8), 20))
}

// Models whose data were not marked as padded keep averaging the padding.
func TestUnmarkedPaddingIsPooled(t *testing.T) {
	for padding, want := range map[*record.Padding]float32{record.PaddedTokens(2): 4, nil: 2.5} {
		in := inputOf(Value{Shape: []int{2}, Tokens: 2, Padding: padding}, Target{Kind: TargetValue})
		spec := classSpec(1, layers(l("embedding", "dim", 1), l("transpose"), l("global_avg_pool")))
		spec.Loss, spec.Metrics = makeNode("mse"), nil
		tr := newTrainer(t, mustPlan(t, spec, in), 1, 1)
		copy(tr.params.Flat, []float32{1, 4})
		if got, err := tr.Predict(&Batch{Inputs: []Column{{I32: []int32{1, 0}}}}, 1); err != nil || got[0] != want {
			t.Errorf("padding %v: %v (%v), want %v", padding, got, err, want)
		}
	}
}

func TestPaddingThatCountsIsReported(t *testing.T) {
	for want, body := range map[string][][]any{
		"model[2].batch_norm: batch_norm includes the padding":                               {l("transpose"), l("batch_norm"), l("global_avg_pool")},
		"model[1].conv1d: conv1d treats the positions of the text as channels":               {l("conv1d", "filters", 4, "same", true), l("sequence_pool")},
		"model[1].reduce: reduce along the positions includes the padding":                   {l("reduce", "kind", "mean", "axis", 0), l("flatten")},
		"model[2].reduce: reduce along the positions":                                        {l("transpose"), l("reduce", "kind", "max"), l("global_avg_pool")},
		"model[2].gru: gru treats the positions of the text as features":                     {l("transpose"), l("gru", "units", 2), l("flatten")},
		"model[2].dot: dot along the positions":                                              {l("transpose", "name", "x"), l("dot", "from", []string{"x", "x"}), l("flatten")},
		"model[2].matmul: matmul along the positions":                                        {l("transpose", "name", "x"), l("matmul", "from", []string{"x", "x"}, "transposed", true), l("flatten")},
		"model[3].matmul: matmul along the positions":                                        {l("relu", "name", "x"), l("matmul", "from", []string{"x", "x"}, "transposed", true, "name", "scores"), l("matmul", "from", []string{"scores", "x"}), l("sequence_pool")},
		"slice selects fixed positions":                                                      {l("lstm", "units", 2), l("slice", "start", 6), l("flatten")},
		"global_avg_pool cannot exclude the padding of texts, because an earlier group_norm": {l("transpose"), l("group_norm", "groups", 2), l("relu"), l("global_avg_pool")},
		"global_max_pool cannot exclude the padding":                                         {l("reshape", "shape", []any{1, 7, 4}), l("conv2d", "filters", 2), l("global_max_pool")},
		"sequence_pool cannot exclude the padding":                                           {l("transpose"), l("dense", "units", 7), l("transpose"), l("sequence_pool")},
	} {
		plan := mustPlan(t, classSpec(1, layers(slices.Concat([][]any{l("embedding", "dim", 4)}, body, [][]any{l("dense", "units", 3)})...)), paddedInput(7))
		if w := plan.Warnings(); len(w) != 1 || !strings.Contains(w[0].Error(), want) {
			t.Errorf("warnings %v, want %q", w, want)
		}
	}
}

func TestOperationsOnEachPositionKeepThePadding(t *testing.T) {
	model := layers(l("embedding", "dim", 4, "name", "x"), l("parameter", "name", "w"), l("multiply", "from", []string{"w", "x"}, "name", "y"),
		l("values", "of", []any{1}, "name", "one"), l("subtract", "from", []string{"one", "y"}), l("reduce"), l("sequence_pool"), l("dense", "units", 3))
	if w := mustPlan(t, classSpec(1, model), paddedInput(7)).Warnings(); len(w) > 0 {
		t.Error(w)
	}
}

func TestCausalConvolutionAlongFeaturesIsReported(t *testing.T) {
	conv := l("conv1d", "filters", 5, "causal", true)
	for want, network := range []checkedNetwork{writer(l("transpose"), conv, conv, l("transpose")), writer(conv)} {
		if w := mustPlan(t, network.spec, network.in).Warnings(); len(w) != want {
			t.Errorf("warnings %v, want %d", w, want)
		}
	}
}
