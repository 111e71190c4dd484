package nn

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/engine/schema"
)

func TestPlanTable(t *testing.T) {
	plan := mustPlan(t, classSpec(8, layers(
		l("conv2d", "filters", 32, "kernel", 3, "padding", 1), l("relu"), l("max_pool", "size", 2),
		l("conv2d", "filters", 64, "kernel", 3, "same", true), l("relu"), l("max_pool"),
		l("flatten"), l("dense", "units", 128, "name", "fc"), l("dense", "units", 10))), classInput(10, 1, 28, 28))
	want := []Row{
		{"0", "conv2d", []int{32, 28, 28}, 320}, {"1", "relu", []int{32, 28, 28}, 0}, {"2", "max_pool", []int{32, 14, 14}, 0},
		{"3", "conv2d", []int{64, 14, 14}, 18496}, {"4", "relu", []int{64, 14, 14}, 0}, {"5", "max_pool", []int{64, 7, 7}, 0},
		{"6", "flatten", []int{3136}, 0}, {"fc", "dense", []int{128}, 401536}, {"8", "dense", []int{10}, 1290},
	}
	if diff := cmp.Diff(want, plan.Table()); diff != "" {
		t.Error(diff)
	}
	if plan.Parameters() != 421642 {
		t.Errorf("%d parameters", plan.Parameters())
	}
	tr := newTrainer(t, plan, 1, 1)
	var names []string
	for _, p := range tr.ParamTensors() {
		names = append(names, fmt.Sprint(p.Name, p.Shape))
	}
	if diff := cmp.Diff([]string{"0.weight[32 1 3 3]", "0.bias[32]", "3.weight[64 32 3 3]", "3.bias[64]",
		"fc.weight[128 3136]", "fc.bias[128]", "8.weight[10 128]", "8.bias[10]"}, names); diff != "" {
		t.Error(diff)
	}
}

// Every mistake is reported at its place, with a remedy.
func TestPlanErrors(t *testing.T) {
	image := classInput(10, 1, 8, 8)
	dense := func(units any) []Node { return layers(l("flatten"), l("dense", "units", units)) }
	for _, c := range []struct {
		name string
		in   Input
		edit func(s *Spec)
		want string
	}{
		{"unknown layer", image, func(s *Spec) { s.Model = layers(l("flaten"), l("dense", "units", 10)) },
			`model[0].flaten: unknown layer "flaten"; did you mean "flatten"?`},
		{"unknown field", image, func(s *Spec) { s.Model = layers(l("flatten"), l("dense", "units", 10, "unit", 3)) },
			`model[1].dense: unknown field "unit"; did you mean "units"?`},
		{"missing field", image, func(s *Spec) { s.Model = layers(l("flatten"), l("dense"), l("dense")) },
			`model[1].dense.units: the number of outputs is missing; set units. It can be left out only for a layer that predicts a target`},
		{"wrong type", image, func(s *Spec) { s.Model = dense("ten") },
			`model[1].dense.units: expected an integer from 1 to 16777216, got "ten"`},
		{"out of bounds", image, func(s *Spec) { s.Model = dense(0) },
			`model[1].dense.units: expected an integer from 1 to 16777216, got 0`},
		{"dense on an image", image, func(s *Spec) { s.Model = layers(l("dense", "units", 10)) },
			`model[0].dense: dense works on vectors, but its input has shape (1, 8, 8); put flatten before it`},
		{"conv on a vector", image, func(s *Spec) { s.Model = layers(l("flatten"), l("conv2d", "filters", 3)) },
			`model[1].conv2d: conv2d works on images (channels, height, width), but its input has shape (64)`},
		{"filter too large", image, func(s *Spec) { s.Model = layers(l("conv2d", "filters", 3, "kernel", 9)) },
			`model[0].conv2d.kernel: a filter of 9 x 9 does not fit into the image of 8 x 8; use a smaller kernel or dilation, or add padding`},
		{"wrong classes", image, func(s *Spec) { s.Model = dense(9) },
			`model[1].dense: the network's output has shape (9), but cross_entropy with 10 classes needs (10)`},
		{"wrong loss", image, func(s *Spec) { s.Loss = makeNode("mse") },
			`mse: mse needs numbers as target, but the dataset has classes; use cross_entropy`},
		{"unknown input", image, func(s *Spec) {
			s.Model = layers(l("flatten", "name", "flat"), l("dense", "units", 10, "from", []string{"fat"}))
		}, `model[1].dense.from: there is no input or earlier layer named "fat"; did you mean "flat"?`},
		{"unused layer", image, func(s *Spec) {
			s.Model = layers(l("flatten", "name", "f"), l("relu"), l("dense", "units", 10, "from", []string{"f"}))
		}, `model[1].relu: nothing reads the output of this layer; list it in the from field of a later layer, or remove it`},
		{"shapes to add", image, func(s *Spec) {
			s.Model = layers(l("flatten", "name", "f"), l("dense", "units", 3, "name", "d"), l("add", "from", []string{"f", "d"}))
		}, `model[2].add.from: add needs inputs of the same shape, but they are (64) and (3). If this is a residual block, give it a shortcut whose layers produce the same shape as the block's layers`},
		{"three at once", image, func(s *Spec) {
			s.Optimizer = makeNode("adamm")
			s.Schedule = makeNode("cosine", "end", 3)
			s.Metrics = []Node{makeNode("mae")}
		}, `adamm: unknown optimizer "adamm"; did you mean "adam"?
cosine.end: expected a number from 0 to 1, got 3
mae: mae needs numbers as target, but the dataset has classes; use accuracy`},
		{"one class", classInput(1, 1, 8, 8), func(s *Spec) { s.Model = dense(1) },
			`cross_entropy: cross_entropy needs at least two classes, but the dataset has one; check data.target or, for a folder of images, data.train.under`},
		{"class_weights of nothing", classInput(2, 1, 8, 8), func(s *Spec) {
			s.Model = dense(2)
			s.Loss = makeNode("cross_entropy", "class_weights", []any{0.0, 0.0})
		}, `cross_entropy: class_weights are all 0, so nothing would be learned`},
		{"top_k of one number", classInput(2, 1, 8, 8), func(s *Spec) {
			s.Model, s.Loss, s.Metrics = dense(1), makeNode("binary_cross_entropy"), []Node{makeNode("top_k")}
		}, `top_k: top_k needs an output for each class, but the network has a single output for two classes; use accuracy`},
		{"no layers", image, func(s *Spec) { s.Model = nil }, "model: the model has no layers; give at least one, such as dense"},
	} {
		t.Run(c.name, func(t *testing.T) {
			spec := classSpec(2, dense(10))
			c.edit(&spec)
			_, err := NewPlan(spec, c.in)
			if diff := cmp.Diff(c.want, fmt.Sprint(err)); diff != "" {
				t.Error(diff)
			}
			if one := (Error{}); !errors.As(err, &one) {
				t.Errorf("%T does not unwrap to Error", err)
			}
		})
	}
}

// Every entry has what job files and their documentation need.
func TestCatalogue(t *testing.T) {
	classes := []string{schema.ClassLayer, schema.ClassActivation, schema.ClassLoss, schema.ClassOptimizer, schema.ClassSchedule, schema.ClassMetric, schema.ClassRecipe}
	seen := map[string]bool{}
	for _, e := range Catalogue() {
		if e.Name == "" || e.Summary == "" || !slices.Contains(classes, e.Class) || seen[e.Class+e.Name] {
			t.Errorf("entry %+v", e)
		}
		if layer := e.Class == schema.ClassLayer || e.Class == schema.ClassActivation; layer != strings.Contains(e.Shapes, " -> ") {
			t.Errorf("%s: shapes %q", e.Name, e.Shapes)
		}
		seen[e.Class+e.Name] = true
		short := 0
		for _, f := range e.Fields {
			if f.Summary == "" || f.Name == "name" && (e.Class == schema.ClassLayer || e.Class == schema.ClassActivation) || f.Name == "from" {
				t.Errorf("%s: field %+v", e.Name, f)
			}
			if f.Short {
				short++
			}
			if f.Default != nil {
				if _, err := schema.Check("", map[string]any{f.Name: f.Default}, []Field{f}, nil); err != nil {
					t.Errorf("%s: the default of %s %v", e.Name, f.Name, err)
				}
			}
		}
		if short > 1 {
			t.Errorf("%s has %d short fields", e.Name, short)
		}
	}
}
