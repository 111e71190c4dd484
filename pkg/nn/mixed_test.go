package nn

import (
	"math"
	"slices"
	"strings"
	"testing"
)

// mixedNetwork has wide trained layers, a frozen one, a narrow one, and a wide head.
func mixedNetwork(mixed bool) (Spec, Input) {
	spec := classSpec(2, layers(l("dense", "units", 128), l("attention", "heads", 2), l("layer_norm"), l("dense", "units", 130), l("silu"),
		l("dense", "units", 64, "lr_factor", 0.0), l("dense", "units", 32), l("flatten"), l("dense", "units", 128)))
	spec.Mixed, spec.Optimizer = mixed, makeNode("sgd", "lr", 0.1, "ema", 0.5)
	return spec, classInput(128, 4, 140)
}

// mixedConvNetwork has pointwise and strided convolutions, and a depthwise one.
func mixedConvNetwork(mixed bool) (Spec, Input) {
	conv := func(filters, kernel int, more ...any) []any {
		return append(l("conv2d", "filters", filters, "kernel", kernel), more...)
	}
	spec := classSpec(2, layers(conv(128, 1), conv(130, 1), l("batch_norm", "over", "lane"), l("silu"), conv(128, 3, "stride", 2, "padding", 1), l("tanh"),
		conv(128, 3, "groups", 128, "padding", 1), conv(128, 1, "stride", 2), l("flatten"), l("dense", "units", 3)))
	spec.Mixed = mixed
	return spec, classInput(3, 2, 6, 7)
}

// mixedTapsNetwork has a residual block and a strided convolution that are computed tap by tap, and a frozen one.
func mixedTapsNetwork(mixed bool) (Spec, Input) {
	conv := func(kernel int, more ...any) []any {
		return append(l("conv2d", "filters", 64, "kernel", kernel, "padding", kernel/2), more...)
	}
	spec := classSpec(2, layers(conv(1), conv(3), l("batch_norm", "over", "lane"), l("silu"), conv(3, "lr_factor", 0.0), l("tanh"),
		conv(3), l("add"), conv(3, "stride", 2), l("flatten"), l("dense", "units", 3)))
	spec.Model[5].Name, spec.Model[6].Name, spec.Model[7].From = "skip", "block", []string{"skip", "block"}
	spec.Mixed, spec.Int8Taps = mixed, true
	return spec, classInput(3, 2, 6, 7)
}

func TestTapsChooseConvolutionsByShape(t *testing.T) {
	const filters = 64 * 64 * 9
	plan := mustPlanOf(t, mixedTapsNetwork, true)
	if plan.MixedWeights() != 3*filters {
		t.Errorf("%d weights train in mixed precision, want %d", plan.MixedWeights(), 3*filters)
	}
	if plan.Int8Weights() != filters {
		t.Errorf("%d weights are frozen in int8, want %d", plan.Int8Weights(), filters)
	}
	if taps, slower := plan.TapFractions(); taps < 0.99 || taps >= 1 || slower != 0 {
		t.Errorf("the fractions of the multiply-adds are %g and %g", taps, slower)
	}
	// The outputs of frozen layers may be cached between epochs. The time estimate allows for that only in Cost.Int8, so
	// counting these layers in Cost.Int8Mixed would promise far too large a speedup.
	if c := plan.Cost(nil); c.Int8 == 0 || c.Int8Mixed != 0 {
		t.Errorf("the frozen convolution counts as %g operations in int8, and %g in mixed int8", c.Int8, c.Int8Mixed)
	}
}

// With int8 only in training, a network with frozen convolutions by taps predicts as in float32.
func TestTapsOnlyInTrainingPredictInFloat32(t *testing.T) {
	spec, in := mixedTapsNetwork(false)
	spec.Int8, spec.Int8OnlyInTraining = true, true
	mustPredictAlike(t, mustPlanOf(t, mixedTapsNetwork, false), mustPlan(t, spec, in))
}

// mixedLoRANetwork trains no wide layer, but its gradient passes through frozen ones.
func mixedLoRANetwork(mixed bool) (Spec, Input) {
	spec, in := int8Network(false)
	spec.Mixed = mixed
	return spec, in
}

// mixedLanguageNetwork has a narrow dense layer, and an output layer that is tied to the embedding. Its vocabulary needs
// several scales in the input gradient.
func mixedLanguageNetwork(mixed bool) (Spec, Input) {
	spec := classSpec(2, layers(l("embedding", "dim", 128, "name", "words", "deviation", 0.1), l("dense", "units", 96), l("dense", "units", 256),
		l("silu"), l("dense", "units", 128), l("layer_norm"), l("dense", "tie", "words")))
	spec.Mixed, spec.MoreMixedLayers = mixed, true
	return spec, languageInput(5, 2100, false)
}

func TestMoreLayersAreMixedInTheirEdition(t *testing.T) {
	for more, want := range map[bool][]int{false: {4}, true: {2, 4, 6}} {
		spec, in := mixedLanguageNetwork(true)
		spec.MoreMixedLayers = more
		var mixed []int
		for _, n := range mustPlan(t, spec, in).g.Nodes {
			if n.Mixed {
				mixed = append(mixed, n.Number)
			}
		}
		if !slices.Equal(mixed, want) {
			t.Errorf("with MoreMixedLayers %t, the layers %v are mixed, want %v", more, mixed, want)
		}
	}
}

func eachMixedNetwork(t *testing.T, test func(t *testing.T, network func(mixed bool) (Spec, Input))) {
	t.Run("dense", func(t *testing.T) { test(t, mixedNetwork) })
	t.Run("conv2d", func(t *testing.T) { test(t, mixedConvNetwork) })
	t.Run("taps", func(t *testing.T) { test(t, mixedTapsNetwork) })
	t.Run("language", func(t *testing.T) { test(t, mixedLanguageNetwork) })
	t.Run("lora", func(t *testing.T) { test(t, mixedLoRANetwork) })
}

func TestMixedChoosesLayersByShape(t *testing.T) {
	spec, in := mixedNetwork(true)
	plan := mustPlan(t, spec, in)
	if want := 128*140 + 4*128*128 + 130*128; plan.MixedWeights() != want || !slices.Equal(plan.Int8Tensors(), []string{"5.weight"}) {
		t.Errorf("%d mixed weights, want %d; in int8: %v", plan.MixedWeights(), want, plan.Int8Tensors())
	}
	if other, err := plan.WithInt8(false); err != nil || other.MixedWeights()+other.Int8Weights() > 0 {
		t.Errorf("WithInt8(false) is not float32: %v", err)
	}
	spec, in = mixedConvNetwork(false)
	if plan, err := mustPlan(t, spec, in).WithMixed(false); err != nil || plan.MixedWeights() != 130*128*10+128*128 {
		t.Errorf("%d mixed weights of convolutions: %v", plan.MixedWeights(), err)
	}
	spec = classSpec(2, layers(l("dense", "units", 128), l("dense", "units", 3)))
	spec.Mixed, spec.GlobalBatch = true, 127
	if plan = mustPlan(t, spec, classInput(3, 128)); plan.MixedWeights() > 0 || !strings.Contains(plan.Warnings().Error(), "mixed has no effect") {
		t.Errorf("a small batch has %d mixed weights, and the warnings %v", plan.MixedWeights(), plan.Warnings())
	}
}

// The plans get the same batch, but expect lanes of 16 and of 32 rows; the third is in float32.
func TestShortLanesHaveAFloat32Gradient(t *testing.T) {
	var gradients [3][]float32
	var products [3]float64
	for i := range gradients {
		spec, in := classSpec(8, layers(l("dense", "units", 128), l("dense", "units", 3))), classInput(3, 128)
		spec.Mixed, spec.Exact, spec.GlobalBatch = i < 2, false, 128<<i
		plan := mustPlan(t, spec, in)
		tr := newTrainer(t, plan, 8, 2)
		if err := tr.Gradient(makeBatch(in, 0, 3, 2), nil); err != nil {
			t.Fatal(err)
		}
		for _, b := range tr.Buckets() {
			gradients[i] = append(gradients[i], b.Float...)
		}
		products[i] = plan.Cost(nil).Mixed
	}
	var squares [2]float64
	for i := range squares {
		for j, want := range gradients[2] {
			squares[i] += math.Pow(float64(gradients[i][j]-want), 2)
		}
	}
	if !(squares[0] < squares[1]) {
		t.Errorf("the squared error is %g with short lanes, and %g with long ones", squares[0], squares[1])
	}
	if products[0] == 0 || products[1] != 2*products[0] {
		t.Errorf("short and long lanes have %v mixed products", products[:2])
	}
}

func TestMixedGradientIsNearFloat32(t *testing.T) { eachMixedNetwork(t, int8GradientIsNearFloat32) }

func TestMixedHasOneResult(t *testing.T) { eachMixedNetwork(t, int8HasOneResult) }

// The weights of a model are float32, and so are its predictions.
func TestMixedPredictsInFloat32(t *testing.T) {
	mustPredictAlike(t, mustPlanOf(t, mixedConvNetwork, false), mustPlanOf(t, mixedConvNetwork, true))
}

// Only training has the coarser product with frozen weights.
func TestMixedLoRAPredictsInInt8(t *testing.T) {
	plans := []*Plan{int8Plan(t, true), mustPlanOf(t, mixedLoRANetwork, true)}
	mustPredictAlike(t, plans[0], plans[1])
	var losses [2]float64
	for i, plan := range plans {
		o, _, err := step([]*Trainer{newTrainer(t, plan, 8, 2)}, []*Batch{makeBatch(plan.Input(), 0, 3, 2)})
		if err != nil {
			t.Fatal(err)
		}
		losses[i] = o.Loss
	}
	if losses[0] == losses[1] {
		t.Errorf("mixed trains with the products of int8: the loss is %g in both", losses[0])
	}
}

func mustPlanOf(t *testing.T, network func(mixed bool) (Spec, Input), mixed bool) *Plan {
	spec, in := network(mixed)
	return mustPlan(t, spec, in)
}

func mustPredictAlike(t *testing.T, plain, mixed *Plan) {
	t.Helper()
	var outputs [2][]float32
	for i, plan := range []*Plan{plain, mixed} {
		params, err := InitialParameters(newEngine(t), plan)
		if err != nil {
			t.Fatal(err)
		}
		e, err := NewExecutor(newEngine(t), params, 8, 2)
		if err == nil {
			outputs[i], err = e.Predict(makeBatch(plan.Input(), 0, 3, 2), 5)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if !slices.Equal(outputs[0], outputs[1]) || math.IsNaN(float64(outputs[0][0])) {
		t.Errorf("%v without Mixed, %v with it", outputs[0], outputs[1])
	}
}

// TestMixedDenseAddsItsInputGradientExactly gives one value three readers. Behind an identity, a dense layer adds its
// input gradient directly to those of the other readers. Behind a dropout that drops nothing, the executor adds it.
func TestMixedDenseAddsItsInputGradientExactly(t *testing.T) {
	var gradients [2][]float32
	for i, between := range [][]any{l("identity"), l("dropout", "rate", 0.0)} {
		spec, in := classSpec(2, layers(l("dense", "units", 128, "name", "x"), between, l("dense", "units", 128, "name", "a"),
			l("dense", "units", 128, "from", []string{"x"}, "name", "b"), l("add", "from", []string{"x", "a", "b"}),
			l("flatten"), l("dense", "units", 3))), classInput(3, 4, 128)
		spec.Mixed, spec.Exact = true, false
		plan := mustPlan(t, spec, in)
		if got, want := plan.MixedWeights(), 3*128*128; got != want {
			t.Fatalf("%d weights train in mixed precision, want %d", got, want)
		}

		tr := newTrainer(t, plan, 8, 2)
		for range 2 { // The second pass would reveal state that the first one left behind.
			if err := tr.Gradient(makeBatch(in, 0, 3, 2), nil); err != nil {
				t.Fatal(err)
			}
		}
		for _, b := range tr.Buckets() {
			gradients[i] = append(gradients[i], b.Float...)
		}
	}

	if len(gradients[0]) == 0 {
		t.Fatal("there is no gradient")
	}
	if !slices.Equal(gradients[0], gradients[1]) {
		t.Error("the gradient depends on who adds the input gradients")
	}
}
