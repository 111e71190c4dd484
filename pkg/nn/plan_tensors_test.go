package nn

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

func TestTensorsHaveTheGivenNames(t *testing.T) {
	for name, want := range map[string]string{
		"indices":     "table[0:5] 5.weight logits.bias",
		"plain norms": "0.running_mean 0.running_var 1.weight 2.running_mean 2.running_var norm.w norm.b a.mean a.var b.mean b.var y.running_mean y.running_var 11.running_mean 11.running_var 14.weight 14.bias 16.weight 16.bias",
	} {
		var got []string
		for _, tensor := range mustPlan(t, networks()[name].spec, networks()[name].in).Tensors() {
			got = append(got, tensor.Name)
		}
		if !slices.Equal(got, strings.Fields(want)) {
			t.Errorf("%s has the tensors %v, want %s", name, got, want)
		}
	}
}

func TestMistakesInTensorNames(t *testing.T) {
	dense := func(fields ...any) []any { return append(l("dense", "units", 4), fields...) }
	w := tensorsOf("weight", "w")
	for want, model := range map[string][][]any{
		`has no tensor "wieght"; did you mean "weight"`: {dense("tensors", tensorsOf("wieght", "w"))},
		"it has none":                                               {l("layer_norm", "affine", false, "tensors", w)},
		"has unprintable characters":                                {dense("tensors", tensorsOf("weight", "a\nb"))},
		`two tensors of this layer have the name "w"`:               {l("layer_norm", "tensors", tensorsOf("weight", "w", "bias", "w"))},
		`"w" has shape (4, 4) in layer 0, but this layer needs (4)`: {dense("tensors", w), l("layer_norm", "tensors", w)},
		"running statistics belong to one layer":                    {l("batch_norm"), l("batch_norm", "tensors", tensorsOf("running_var", "0.running_var"))},
		`already named "0.running_var"`:                             {l("batch_norm"), l("layer_norm", "tensors", tensorsOf("weight", "0.running_var"))},
		`an earlier layer has a tensor named "1.weight" too`:        {dense("tensors", tensorsOf("weight", "1.weight")), dense()},
		"takes it from another layer":                               {dense("name", "a"), dense("tie", "a", "tensors", w)},
		`would use "w" twice`:                                       {l("rms_norm", "name", "a", "tensors", w), l("layer_norm", "tie", "a", "tensors", tensorsOf("bias", "w"))},
		`layer 0 share the tensor "w", but have different`:          {dense("tensors", w), dense("tensors", w, "lr_factor", 0)},
		"a layer with lora_rank":                                    {dense("tensors", w, "lora_rank", 2)},
		`"exponents" is reserved`:                                   {dense("tensors", tensorsOf("weight", "exponents"))},
	} {
		if _, err := NewPlan(classSpec(1, layers(model...)), classInput(4, 4)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error %v, want %q", err, want)
		}
	}
}

// No tensor of the model can take a name that the rest of a checkpoint has.
func TestStateNamesAreReserved(t *testing.T) {
	spec, in := classSpec(2, layers(l("dense", "units", 4, "name", "a"), l("batch_norm"), l("parameter", "lr_factor", 0))), classInput(4, 4)
	spec.Optimizer, spec.Tested = makeNode("adam"), true
	averaged, stop := spec, makeNode("early_stop", "restore_best", true)
	averaged.Optimizer, averaged.EarlyStop, averaged.Schedule = makeNode("adam", "ema", 0.5), &stop, makeNode("plateau")
	for _, spec := range []Spec{averaged, localSpec(spec), localSpec(spec, "optimizer_state", "restart")} {
		plan := mustPlan(t, spec, in)
		for _, state := range newTrainer(t, plan, 4, 2).Checkpoint() {
			if slices.ContainsFunc(plan.Tensors(), func(own Tensor) bool { return own.Name == state.Name }) {
				continue
			}
			other := spec
			other.Model = append(slices.Clone(spec.Model), makeNode("rms_norm", "tensors", tensorsOf("weight", state.Name)))
			if _, err := NewPlan(other, in); err == nil || !strings.Contains(err.Error(), "reserved for the training state") {
				t.Errorf("%s: error %v", state.Name, err)
			}
		}
	}
}

// A constant and what is computed from it take the memory of their values, and no more.
func TestFrozenParameterHasNoGradient(t *testing.T) {
	const size = 1 << 16
	plan := mustPlan(t, classSpec(1, layers(l("dense", "units", 5, "name", "x"), l("parameter", "shape", size, "lr_factor", 0), l("reduce", "kind", "max", "name", "c"),
		l("add", "from", from("x", "c"), "broadcast", true))), classInput(5, 4))
	if got := plan.g.PlanMemory(true, 0).Size; got > size+256 {
		t.Errorf("a record takes %d numbers, for a constant of %d", got, size)
	}
}

// A hint costs a comparison with all names, so a layer reports only the first that is unknown.
func TestOneUnknownInputIsReported(t *testing.T) {
	_, err := NewPlan(classSpec(1, layers(l("add", "from", from("input", "a", "b")))), classInput(4, 4))
	if err == nil || strings.Count(err.Error(), "no input or earlier layer") != 1 {
		t.Errorf("got %v", err)
	}
}

// The time to plan is nearly linear in the layers.
func TestLongModelsArePlanned(t *testing.T) {
	model, last := [][]any{}, "input"
	for i := range tier.Pick(1000, 6000) {
		name := func(kind string) string { return fmt.Sprint(kind, i) }
		model = append(model, l("dense", "units", 4+i%5*16, "from", from(last), "tensors", tensorsOf("weight", name("w"))), l("relu"), l("dense", "units", 4), l("reshape", "shape", 4),
			l("sin", "name", name("sin")), l("add", "from", from(last, name("sin")), "name", name("sum")))
		last = name("sum")
	}
	plan := mustPlan(t, classSpec(1, layers(model...)), classInput(4, 4))
	if plan.Memory(8, 1) <= 0 || plan.PredictMemory(8) <= 0 || plan.Cost(nil).Forward <= 0 {
		t.Error("the network needs no memory or no work")
	}
	tr := newTrainer(t, plan, 2, 1)
	if err := errors.Join(tr.Gradient(makeBatch(plan.Input(), 0, 2), nil), tr.SetState(tr.Checkpoint())); err != nil {
		t.Error(err)
	}
}

// The name "input" stands for the only input, unless a layer has that name.
func TestInputNamesTheOnlyFeature(t *testing.T) {
	x, y := Feature{Name: "x", Value: Value{Shape: []int{4}}}, Feature{Name: "y", Value: Value{Shape: []int{4}}}
	for name, c := range map[string]struct {
		features []Feature
		model    [][]any
		valid    bool
	}{
		"one input":     {[]Feature{x}, [][]any{l("add", "from", from("input", "x"))}, true},
		"two inputs":    {[]Feature{x, y}, [][]any{l("add", "from", from("input", "x", "y"))}, false},
		"earlier layer": {[]Feature{x}, [][]any{l("relu", "name", "input"), l("add", "from", from("input", "x"))}, true},
		"later layer":   {[]Feature{x}, [][]any{l("relu", "from", from("input")), l("relu", "name", "input")}, false},
	} {
		in := Input{Features: c.features, Targets: []Target{{Kind: TargetClass, Classes: 4}}}
		if _, err := NewPlan(classSpec(1, layers(c.model...)), in); (err == nil) != c.valid {
			t.Errorf("%s: error %v", name, err)
		}
	}
}
