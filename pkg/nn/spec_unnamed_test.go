package nn

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// named gives the input another name than the default and, if asked, a variable length.
func named(in Input, variable bool) Input {
	f := Feature{Name: "text", Value: in.AllFeatures()[0].Value}
	if variable {
		f.Variable, f.Padding = true, nil
	}
	return Input{Features: []Feature{f}, Targets: in.AllTargets()}
}

// inColumns returns a batch for named. A length above 0 packs texts of that length.
func inColumns(b *Batch, length int) *Batch {
	x := Column{F32: b.Inputs[0].F32, I32: b.Inputs[0].I32}
	if length > 0 {
		x = Column{Offsets: []int{0}}
		for text := range slices.Chunk(b.Inputs[0].I32, length) {
			x.I32 = append(x.I32, slices.DeleteFunc(slices.Clone(text), func(token int32) bool { return token == 0 })...)
			x.Offsets = append(x.Offsets, len(x.I32))
		}
	}
	return &Batch{Step: b.Step, Lanes: b.Lanes, Rows: b.Rows, Inputs: []Column{x}, Targets: []Column{{F32: b.Targets[0].F32, I32: b.Targets[0].I32}}}
}

// trainBoth trains a model for three steps on some records, and on the same records as named describes them.
func trainBoth(t *testing.T, spec Spec, in Input, length int) (unnamed, withName *Trainer) {
	unnamed, withName = newTrainer(t, mustPlan(t, spec, in), 16, 2), newTrainer(t, mustPlan(t, spec, named(in, length > 0)), 16, 2)
	for s := range 3 {
		b := makeBatch(in, s, 9, 7)
		for tr, b := range map[*Trainer]*Batch{unnamed: b, withName: inColumns(b, length)} {
			if _, _, err := step([]*Trainer{tr}, []*Batch{b}); err != nil {
				t.Fatal(err)
			}
		}
	}
	return unnamed, withName
}

func TestLayersMeanTheSameForPaddedAndPackedTexts(t *testing.T) {
	conv := l("conv1d", "filters", 4, "same", true)
	models := textModels()
	for name, body := range map[string][][]any{
		"conv1d": {l("transpose"), conv, l("transpose"), l("sequence_pool")},
		"blocks": {l("transpose", "name", "x"), conv, l("gelu", "name", "y"), l("add", "from", from("x", "y")), conv, l("relu"), l("global_max_pool")},
		"groups": {l("transpose"), l("conv1d", "filters", 6, "same", true, "groups", 2, "dilation", 2), l("conv1d", "filters", 6, "kernel", 5, "same", true, "groups", 6), l("global_avg_pool")},
		"causal": {l("transpose"), l("conv1d", "filters", 4, "causal", true, "dilation", 2), l("conv1d", "filters", 4, "causal", true, "stride", 2, "groups", 2), l("global_avg_pool")},
		"valid":  {l("transpose"), l("conv1d", "filters", 4, "stride", 2, "padding", 3), l("tanh"), l("conv1d", "filters", 3, "kernel", 4), l("global_max_pool")},
		"gru":    {l("gru", "units", 3, "truncate", 2), l("rnn", "units", 3), l("lstm", "units", 3, "bidirectional", true, "truncate", 3, "output", "last")},
	} {
		models[name] = layers(slices.Concat([][]any{l("embedding", "dim", 4)}, body, [][]any{l("dense", "units", 3)})...)
	}
	for name, model := range models {
		padded, packed := trainBoth(t, classSpec(2, model), paddedInput(7), 7)
		if diff := cmp.Diff(padded.plan.Table(), packed.plan.Table()); diff != "" {
			t.Errorf("%s (-padded +packed):\n%s", name, diff)
		}
		for i, want := range padded.ParamTensors() {
			near(t, name+": "+want.Name, packed.ParamTensors()[i].F32, doubles(want.F32), 1e-5)
		}
		if w := padded.plan.Warnings(); len(w) > 0 {
			t.Errorf("%s: %v", name, w)
		}
	}
}

func TestMistakesWithTransposedSequences(t *testing.T) {
	for want, body := range map[string][][]any{
		"softmax cannot read a transposed":  {l("softmax")},
		"add cannot combine a transposed":   {l("add", "from", from("x", "y"))},
		"that is still transposed":          {l("relu")},
		"sequence_pool cannot read a trans": {l("sequence_pool")},
	} {
		model := layers(append([][]any{l("embedding", "dim", 4, "name", "x"), l("transpose", "name", "y")}, body...)...)
		if _, err := NewPlan(classSpec(1, model), named(paddedInput(4), true)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error %v, want %q", err, want)
		}
	}
}

func TestRecipesAcceptASingleNamedInput(t *testing.T) {
	for _, recipe := range []string{"autoencoder", "supervised"} {
		spec := classSpec(2, layers(l("dense", "units", 2), l("tanh"), l("dense", "units", 3)))
		spec.Recipe, spec.Loss, spec.Metrics = makeNode(recipe), makeNode("mse"), nil
		unnamed, withName := trainBoth(t, spec, inputOf(Value{Shape: []int{3}}, Target{Kind: TargetValue, Shape: []int{3}}), 0)
		sameState(t, unnamed, withName)
	}
}
