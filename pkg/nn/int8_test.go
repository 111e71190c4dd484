package nn

import (
	"math"
	"slices"
	"strings"
	"testing"
)

// int8Network has every kind of layer that can be quantized, a frozen one that is too small, and a trained one.
func int8Network(quantized bool) (Spec, Input) {
	spec := classSpec(2, layers(l("dense", "units", 64, "lora_rank", 2), l("attention", "heads", 2, "lr_factor", 0.0), l("rms_norm"),
		l("dense", "units", 100, "lora_rank", 2), l("silu"), l("dense", "units", 64, "lora_rank", 2), l("dense", "units", 64),
		l("dense", "units", 70, "lr_factor", 0.0), l("relu"), l("dense", "units", 8, "lr_factor", 0.0), l("flatten"), l("dense", "units", 3)))
	spec.Int8, spec.Optimizer = quantized, makeNode("sgd", "lr", 0.1, "ema", 0.5)
	return spec, classInput(3, 4, 65)
}

// int8ConvNetwork has frozen convolutions behind a trained one. Those that can be quantized come first.
func int8ConvNetwork(quantized bool) (Spec, Input) {
	frozen := func(filters, kernel int, more ...any) []any {
		return append(l("conv2d", "filters", filters, "kernel", kernel, "lr_factor", 0.0), more...)
	}
	spec := classSpec(2, layers(l("conv2d", "filters", 128, "kernel", 1),
		frozen(130, 1), l("batch_norm", "lr_factor", 0.0), l("silu"), frozen(128, 3, "stride", 2, "padding", 1), l("tanh"), frozen(128, 1, "stride", 2),
		frozen(128, 3, "groups", 128, "padding", 1), frozen(64, 1), l("flatten"), l("dense", "units", 3)))
	spec.Int8 = quantized
	return spec, classInput(3, 2, 6, 7)
}

// eachInt8Network runs a test for dense layers, and for convolutions.
func eachInt8Network(t *testing.T, test func(t *testing.T, network func(quantized bool) (Spec, Input))) {
	t.Run("dense", func(t *testing.T) { test(t, int8Network) })
	t.Run("conv2d", func(t *testing.T) { test(t, int8ConvNetwork) })
}

func int8Plan(t *testing.T, quantized bool) *Plan {
	spec, in := int8Network(quantized)
	return mustPlan(t, spec, in)
}

// trainRanks trains ranks that share the two lanes evenly.
func trainRanks(t *testing.T, from, to int, ranks ...*Trainer) {
	t.Helper()
	in := ranks[0].Plan().Input()
	for s := from; s < to; s++ {
		parts := []*Batch{makeBatch(in, s, 3, 2)}
		if len(ranks) == 2 {
			parts = []*Batch{pick(in, parts[0], 0), pick(in, parts[0], 1)}
		}
		if _, _, err := step(ranks, parts); err != nil {
			t.Fatal(err)
		}
	}
}

// With Int8OnlyInTraining, a network trains exactly as in int8, but evaluates and predicts exactly as in float32.
func TestInt8OnlyInTraining(t *testing.T) {
	eachInt8Network(t, func(t *testing.T, network func(bool) (Spec, Input)) {
		spec, in := network(true)
		quantized := newTrainer(t, mustPlan(t, spec, in), 8, 2)
		spec.Int8OnlyInTraining = true
		tr := newTrainer(t, mustPlan(t, spec, in), 8, 2)
		trainRanks(t, 0, 2, quantized)
		trainRanks(t, 0, 2, tr)
		sameState(t, quantized, tr)

		spec, _ = network(false)
		plain := newTrainer(t, mustPlan(t, spec, in), 8, 2)
		if err := plain.SetState(tr.State()); err != nil {
			t.Fatal(err)
		}
		results := func(tr *Trainer) ([]float32, []int32) {
			b := makeBatch(in, 9, 3, 2)
			tr.ResetEval()
			if err := tr.Evaluate(b); err != nil {
				t.Fatal(err)
			}
			y, err := tr.Predict(b, b.Len())
			if err != nil {
				t.Fatal(err)
			}
			return y, tr.EvalStats()
		}
		wantY, wantStats := results(plain)
		if y, stats := results(tr); !slices.Equal(y, wantY) || !slices.Equal(stats, wantStats) {
			t.Errorf("got the outputs %v and the statistics %v, want %v and %v as in float32", y, stats, wantY, wantStats)
		}
		if y, _ := results(quantized); slices.Equal(y, wantY) {
			t.Error("int8 predicts like float32, so the test proves nothing")
		}
	})
}

func TestInt8ChoosesFrozenProducts(t *testing.T) {
	plan := int8Plan(t, true)
	if want := []string{"0.weight", "1.in_proj_weight", "1.out_proj.weight", "3.weight", "5.weight", "7.weight"}; !slices.Equal(plan.Int8Tensors(), want) {
		t.Errorf("in int8: %v, want %v", plan.Int8Tensors(), want)
	}
	all, err := plan.AllInt8()
	if err != nil || all.Int8Weights() != plan.Int8Weights()+64*64 {
		t.Fatalf("AllInt8: %v", err)
	}
	if _, err := NewTrainer(newEngine(t), all, 8, 2); err == nil {
		t.Error("quantized weights can be trained")
	}
	for want, first := range map[string][]any{"only to frozen weights": l("dense", "units", 64), "at least 64": l("dense", "units", 8, "lr_factor", 0.0)} {
		spec := classSpec(1, layers(first, l("dense", "units", 3)))
		spec.Int8 = true
		if _, err := NewPlan(spec, classInput(3, 64)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error %v, want one with %q", err, want)
		}
	}
}

func TestConstantsAreNotQuantized(t *testing.T) {
	for _, mixed := range []bool{false, true} {
		spec := classSpec(1, layers(l("dense", "units", 128),
			l("dense", "units", 128, "lr_factor", 0.0, "tensors", tensorsOf("weight", "constant:exact:sums")),
			l("dense", "units", 128, "lr_factor", 0.0, "tensors", tensorsOf("weight", "constant:of06")), l("dense", "units", 3)))
		spec.Int8, spec.Mixed = !mixed, mixed
		plan := mustPlan(t, spec, classInput(3, 64))
		all, err := plan.AllInt8()
		if err != nil {
			t.Fatal(err)
		}
		if !slices.Equal(plan.Int8Tensors(), []string{"constant:of06"}) || !slices.Equal(all.Int8Tensors(), []string{"0.weight", "constant:of06"}) {
			t.Errorf("mixed %v: in int8 are %v, and for predictions %v", mixed, plan.Int8Tensors(), all.Int8Tensors())
		}
	}
}

func TestInt8ChoosesConvolutionsByShape(t *testing.T) {
	spec, in := int8ConvNetwork(false)
	plan, err := mustPlan(t, spec, in).WithInt8(true)
	if want := []string{"1.weight", "4.weight", "6.weight"}; err != nil || !slices.Equal(plan.Int8Tensors(), want) {
		t.Errorf("in int8: %v, want %v: %v", plan.Int8Tensors(), want, err)
	}
	spec = classSpec(1, layers(l("conv2d", "filters", 128, "same", true, "lr_factor", 0.0), l("flatten"), l("dense", "units", 3)))
	spec.Int8 = true
	if _, err := NewPlan(spec, classInput(3, 128, 16, 16)); err == nil || !strings.Contains(err.Error(), "3 x 3 with stride 1") {
		t.Errorf("a convolution for Winograd's algorithm gives the error %v", err)
	}
}

func TestInt8GradientIsNearFloat32(t *testing.T) { eachInt8Network(t, int8GradientIsNearFloat32) }

func int8GradientIsNearFloat32(t *testing.T, network func(bool) (Spec, Input)) {
	var gradients [2][]float32
	for i := range gradients {
		spec, in := network(i == 1)
		spec.Exact = false
		tr := newTrainer(t, mustPlan(t, spec, in), 8, 2)
		if err := tr.Gradient(makeBatch(in, 0, 3, 2), nil); err != nil {
			t.Fatal(err)
		}
		for _, b := range tr.Buckets() {
			gradients[i] = append(gradients[i], b.Float...)
		}
	}
	var difference, norm float64
	for i, g := range gradients[0] {
		difference, norm = difference+math.Pow(float64(gradients[1][i]-g), 2), norm+math.Pow(float64(g), 2)
	}
	if e := math.Sqrt(difference / norm); !(e > 0 && e < 0.1) {
		t.Errorf("the gradient's relative error is %g", e)
	}
}

func TestInt8HasOneResult(t *testing.T) { eachInt8Network(t, int8HasOneResult) }

func int8HasOneResult(t *testing.T, network func(bool) (Spec, Input)) {
	spec, in := network(true)
	plan := mustPlan(t, spec, in)
	one, a, b := newTrainer(t, plan, 8, 2), newTrainer(t, plan, 4, 1), newTrainer(t, plan, 4, 1)
	trainRanks(t, 0, 2, a, b)
	resumed, err := NewTrainer(newEngine(t), plan, 8, 2)
	if err == nil {
		err = resumed.SetState(a.Checkpoint())
	}
	if err != nil {
		t.Fatal(err)
	}
	trainRanks(t, 2, 4, resumed)
	trainRanks(t, 0, 4, one)
	sameState(t, one, resumed)

	spec.Seed++ // other frozen weights, which SetState must quantize
	other := newTrainer(t, mustPlan(t, spec, in), 8, 2)
	if err := other.SetState(one.State()); err != nil {
		t.Fatal(err)
	}
	trainRanks(t, 4, 5, one)
	trainRanks(t, 4, 5, other)
	sameState(t, one, other)
}

func TestRecomputingInt8ProductsChangesNoBit(t *testing.T) {
	plan := int8Plan(t, true)
	kept, recomputing, m := newTrainer(t, plan, 8, 2), newTrainer(t, plan, 8, 2), plan.g.FindShortestLifetimes(math.MaxInt)
	m.Place()
	recomputing.exec.run.Mem.AllocateBlocks(m)
	if !slices.Contains(m.Nodes[6].Recompute, 3) {
		t.Errorf("before layer 6, %v are recomputed", m.Nodes[6].Recompute)
	}
	for s := range 3 {
		poison(recomputing.exec)
		trainRanks(t, s, s+1, kept)
		trainRanks(t, s, s+1, recomputing)
	}
	sameState(t, kept, recomputing)
}

func TestAnotherLengthSharesTheQuantizedWeights(t *testing.T) {
	spec := classSpec(1, layers(l("embedding", "dim", 64), l("dense", "units", 64), l("sequence_pool"), l("dense", "units", 3)))
	in := Input{Features: []Feature{{Name: "text", Value: Value{Shape: []int{4}, Tokens: 9, Variable: true}}}, Targets: []Target{{Kind: TargetClass, Classes: 3}}}
	plan, err := mustPlan(t, spec, in).AllInt8()
	if err != nil {
		t.Fatal(err)
	}
	params, err := InitialParameters(newEngine(t), plan)
	if err != nil {
		t.Fatal(err)
	}
	longer, err := params.WithLength(9)
	if err != nil || longer.store.Int8[1] == nil || !slices.Equal(longer.store.Int8, params.store.Int8) {
		t.Errorf("the int8 matrices are not shared: %v", err)
	}
}

// With activations of more than 1 GiB for a record, int8 computes layers with LoRA twice.
func TestCostCountsRecomputedProducts(t *testing.T) {
	lora := l("dense", "units", 1024, "lora_rank", 2)
	for positions, want := range map[int]bool{16: false, 1 << 17: true} {
		spec := classSpec(1, layers(lora, l("silu"), lora, l("silu"), lora, l("silu"), lora, l("silu"), l("sequence_pool"), l("dense", "units", 3)))
		plain := mustPlan(t, spec, classInput(3, positions, 1024))
		quantized, err := plain.WithInt8(true)
		if err != nil {
			t.Fatal(err)
		}
		if ratio := quantized.Cost(nil).Backward / plain.Cost(nil).Backward; (ratio > 1.5) != want {
			t.Errorf("%d positions: int8 has %.2f times the operations in the backward pass", positions, ratio)
		}
	}
}
