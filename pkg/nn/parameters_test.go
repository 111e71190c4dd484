package nn

import (
	"math"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

func initialParameters(t *testing.T, plan *Plan) *Parameters {
	t.Helper()
	params, err := InitialParameters(newEngine(t), plan)
	if err != nil {
		t.Fatal(err)
	}
	return params
}

// cutToBF16 returns copies of float32 tensors, cut to bfloat16.
func cutToBF16(tensors []Tensor) (all []Tensor) {
	for _, t := range tensors {
		half := Tensor{Name: t.Name, Shape: t.Shape, BF16: make([]uint16, len(t.F32))}
		for i, v := range t.F32 {
			half.BF16[i] = uint16(math.Float32bits(v) >> 16)
		}
		all = append(all, half)
	}
	return all
}

// widened returns float32 copies of tensors.
func widened(tensors []Tensor) (all []Tensor) {
	for _, t := range tensors {
		t = t.Widen()
		t.F32, t.I32 = slices.Clone(t.F32), slices.Clone(t.I32)
		all = append(all, t)
	}
	return all
}

func bf16Names(tensors []Tensor) (names []string) {
	for _, t := range tensors {
		if t.BF16 != nil {
			names = append(names, t.Name)
		}
	}
	return names
}

// pretrainedPlans returns a partly frozen network with LoRA and a tied output layer, which starts from
// bfloat16 tensors and from the same numbers as float32. One frozen layer is drawn.
func pretrainedPlans(t *testing.T) (half, wide *Plan) {
	in := classInput(40, 6)
	in.Features[0].Tokens = 40
	spec := classSpec(2, layers(l("embedding", "dim", 32, "name", "f1"), l("dense", "units", 32, "name", "trained"), l("layer_norm", "name", "f2"),
		l("dense", "units", 32, "name", "f3", "lora_rank", 2), l("tanh"), l("flatten"), l("dense", "units", 32, "name", "f4"), l("dense", "units", 40, "tie", "f1", "bias", false)))
	spec.Groups, spec.Optimizer = []Group{group("f[124].*", 0, 1)}, makeNode("adamw", "ema", 0.7)
	plan := mustPlan(t, spec, in)
	given := slices.DeleteFunc(cutToBF16(initialParameters(t, plan).Tensors()), func(t Tensor) bool { return t.Name == "f4.weight" })
	half, err := plan.StartFrom(given)
	if err != nil {
		t.Fatal(err)
	}
	if wide, err = plan.StartFrom(widened(given)); err != nil {
		t.Fatal(err)
	}
	return half, wide
}

func trainSteps(t *testing.T, tr *Trainer, n int) {
	t.Helper()
	for s := range n {
		if _, _, err := step([]*Trainer{tr}, []*Batch{makeBatch(tr.plan.Input(), s, 3, 2)}); err != nil {
			t.Fatal(err)
		}
	}
}

func TestFrozenBF16TrainsAsFloat32(t *testing.T) {
	half, wide := pretrainedPlans(t)
	a, b := newTrainer(t, half, 5, 2), newTrainer(t, wide, 5, 2)
	trainSteps(t, a, 3)
	trainSteps(t, b, 3)
	if diff := cmp.Diff([]string{"f1.weight", "f3.weight"}, bf16Names(a.ParamTensors())); diff != "" {
		t.Errorf("bfloat16 tensors (-want +got)\n%s", diff)
	}
	if !cmp.Equal(widened(a.State()), b.State()) || !cmp.Equal(a.Checkpoint(), b.Checkpoint()) {
		t.Error("the states or the checkpoints differ")
	}
	if saved, want := wide.Memory(5, 2)-half.Memory(5, 2), 2.0*(40*32+32*32); saved != want {
		t.Errorf("bfloat16 saves %g bytes, want %g", saved, want)
	}
	if &a.ParamTensors()[0].BF16[0] != &half.g.Start["f1.weight"].BF16[0] || &b.ParamTensors()[0].F32[0] != &wide.g.Start["f1.weight"].F32[0] {
		t.Error("a trainer has copied a frozen parameter")
	}
}

// Other frozen weights reach the trainer that loads them, and neither its plan nor another trainer.
func TestSharedParametersAreNeverWritten(t *testing.T) {
	tier.From(t, tier.CI)
	tier.Compute(t)
	half, wide := pretrainedPlans(t)
	for _, plan := range []*Plan{half, wide} {
		tr, bystander := newTrainer(t, plan, 5, 2), newTrainer(t, plan, 5, 2)
		initial, checkpoint, names := widened(tr.State()), widened(tr.Checkpoint()), bf16Names(tr.State())
		other := widened(tr.ParamTensors())
		for _, o := range other {
			o.F32[0] += 0.1
		}
		if err := tr.SetParams(other); err != nil || !cmp.Equal(tr.ParamTensors(), other) {
			t.Fatalf("SetParams did not set the parameters: %v", err)
		}
		changed := widened(tr.Checkpoint())
		for _, load := range []struct{ state, want []Tensor }{{initial, initial}, {changed, changed}, {checkpoint, initial}, {changed, changed}, {bystander.State(), initial}} {
			if err := tr.SetState(load.state); err != nil || !cmp.Equal(widened(tr.State()), load.want) {
				t.Fatalf("SetState did not set the state: %v", err)
			}
			if !cmp.Equal(widened(bystander.State()), initial) {
				t.Fatal("another trainer has changed")
			}
		}
		if !slices.Equal(bf16Names(tr.State()), names) || bf16Names(tr.Checkpoint()) != nil {
			t.Errorf("bfloat16 in the state: %v, in the checkpoint: %v", bf16Names(tr.State()), bf16Names(tr.Checkpoint()))
		}
	}
}

// For inference, weights stay bfloat16 even if training would change them.
func TestInferenceKeepsBF16(t *testing.T) {
	half, wide := pretrainedPlans(t)
	eng, b := newEngine(t), makeBatch(half.Input(), 0, 1)
	initial := initialParameters(t, half)
	loaded, err := NewParameters(wide, append(initial.Tensors()[1:], half.g.Start["f1.weight"]))
	if err != nil {
		t.Fatal(err)
	}
	predict := func(params *Parameters) []float32 {
		e, err := NewExecutor(eng, params, 1, 1)
		if err != nil {
			t.Fatal(err)
		}
		y, err := e.Predict(b, 1)
		if err != nil {
			t.Fatal(err)
		}
		return y
	}
	for _, params := range []*Parameters{initial, loaded} {
		if got := bf16Names(params.Tensors()); !slices.Equal(got, []string{"f1.weight", "trained.weight", "f3.weight"}) {
			t.Errorf("bfloat16 tensors: %v", got)
		}
		if !slices.Equal(predict(params), predict(initialParameters(t, wide))) {
			t.Error("the predictions differ from those of float32")
		}
	}
}
