package nn

import (
	"math"
	"slices"
	"strings"
	"testing"
)

// incompleteInput describes texts of 5 tokens, with a class for each that may be missing.
func incompleteInput(tokens int) Input {
	return inputOf(Value{Shape: []int{5}, Tokens: tokens}, Target{Kind: TargetClass, Classes: tokens, Shape: []int{5}, Incomplete: true})
}

// incompleteBatch returns records in three lanes. Two of three classes are missing, and hold a placeholder.
func incompleteBatch(tokens int, placeholder int32) *Batch {
	b := makeBatch(languageInput(5, tokens, false), 0, 2, 1, 3)
	y := Column{I32: slices.Clone(b.Target(0).I32)}
	for i := range y.I32 {
		if y.Mask = append(y.Mask, float32(1-min(i%3, 1))); y.Mask[i] == 0 {
			y.I32[i] = placeholder
		}
	}
	return &Batch{Lanes: b.Lanes, Rows: b.Rows, Inputs: []Column{b.Input(0)}, Targets: []Column{y}}
}

// The placeholders change no bit, also if the lanes are computed in turns.
func TestMissingClassesAreLeftOut(t *testing.T) {
	const tokens = 7
	for name, change := range map[string]func(*Spec){
		"cross_entropy": func(*Spec) {},
		"hinge":         func(s *Spec) { s.Loss = makeNode("hinge") },
		"outputs": func(s *Spec) {
			s.Outputs, s.Loss, s.Metrics = []Output{{From: "y", Loss: s.Loss, Metrics: s.Metrics}}, Node{}, nil
		},
	} {
		spec := classSpec(3, layers(l("embedding", "dim", 4), l("dense", "units", tokens, "name", "y")))
		change(&spec)
		var trainers []*Trainer
		var results [][]float64
		for i, rows := range []int{6, 3} {
			tr := newTrainer(t, mustPlan(t, spec, incompleteInput(tokens)), rows, 3)
			o, _, err := step([]*Trainer{tr}, []*Batch{incompleteBatch(tokens, int32(i))})
			if err != nil {
				t.Fatal(name, err)
			}
			trainers, results = append(trainers, tr), append(results, append([]float64{o.Loss}, o.Metrics...))
		}
		if tensor := differing(trainers[0], trainers[1]); tensor != "" || !slices.Equal(results[0], results[1]) {
			t.Errorf("%s: tensor %q differs; results %v", name, tensor, results)
		}
	}
}

// The reference ignores the class of the placeholders.
func TestMissingClassesKeepTheChunkedHead(t *testing.T) {
	const tokens = 2048
	spec := classSpec(3, layers(l("embedding", "dim", 4), l("dense")))
	plan, b := mustPlan(t, spec, incompleteInput(tokens)), incompleteBatch(tokens, 1)
	got, err := newTrainer(t, plan, 6, 3).Inspect(b)
	if err != nil || plan.g.Chunked == nil {
		t.Fatalf("error %v, chunked head %v", err, plan.g.Chunked)
	}
	spec.Loss, b.Targets[0].Mask = makeNode("cross_entropy", "ignore", 1), nil
	want, err := newTrainer(t, mustPlan(t, spec, languageInput(5, tokens, false)), 6, 3).Inspect(b)
	if err != nil || !(math.Abs(got.Loss-want.Loss) < 1e-9) || !slices.Equal(got.Gradients[0].F32, want.Gradients[0].F32) {
		t.Errorf("the loss is %v, want %v, or the gradient differs; %v", got.Loss, want.Loss, err)
	}
}

func TestMistakesWithMissingClasses(t *testing.T) {
	spec, in := classSpec(3, layers(l("embedding", "dim", 4), l("dense", "units", 7))), incompleteInput(7)
	b := incompleteBatch(7, 0)
	b.Targets[0].Mask = b.Targets[0].Mask[:b.Len()]
	short := newTrainer(t, mustPlan(t, spec, in), 6, 3).Gradient(b, nil)
	_, mixed := NewPlan(spec, inputOf(Value{Shape: []int{5}, Tokens: 7}, Target{Kind: TargetClass, Classes: 7, Shape: []int{5}, Incomplete: true, Mixed: true}))
	spec.Model, spec.Loss, spec.Metrics = layers(l("embedding", "dim", 4), l("dense")), makeNode("ctc"), nil
	_, whole := NewPlan(spec, in)
	for want, err := range map[string]error{"too few targets or weights": short, "remove mixup": mixed, "ctc does not support data.ignore": whole} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
