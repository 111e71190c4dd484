package nn

import (
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/numerics/philox"
	"github.com/lockstep-ml/lockstep/internal/testing/alloctest"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

func from(names ...string) []string { return names }

// taggerInput has words of variable length with a tag each, and numbers with a masked score.
func taggerInput(maxLength int) Input {
	return Input{
		Features: []Feature{{Name: "words", Value: Value{Shape: []int{maxLength}, Tokens: 6, Variable: true}}, {Name: "numbers", Value: Value{Shape: []int{3}}}},
		Targets: []Target{{Name: "tags", Kind: TargetClass, Classes: 6, Shape: []int{maxLength}, Along: "words"},
			{Name: "score", Kind: TargetValue}},
	}
}

// taggerSpec ties the tagger's output to its embedding.
func taggerSpec(lanes int) Spec {
	s := classSpec(lanes, layers(
		l("embedding", "dim", 4, "from", from("words"), "name", "table"), l("dropout", "rate", 0.25), l("layer_norm"), l("dense", "units", 4), l("tanh"),
		l("dense", "tie", "table"), l("softmax", "name", "tag"),
		l("dense", "units", 5, "from", from("numbers")), l("gelu"), l("dense", "name", "score")))
	s.Loss, s.Metrics = Node{}, nil
	s.Outputs = []Output{
		{From: "tag", Target: "tags", Loss: makeNode("cross_entropy", "class_weights", []any{1.0, 2.0, 1.0, 0.5, 1.0, 3.0}), Metrics: []Node{makeNode("accuracy")}},
		{From: "score", Target: "score", Loss: makeNode("mse"), Weight: 0.25, Metrics: []Node{makeNode("mae")}}}
	return s
}

// taggerSpecs returns taggerSpec, and variants with layers that read whole sequences: between the
// embedding and the tags, and pooled for the score.
func taggerSpecs(lanes int) map[string]Spec {
	all := map[string]Spec{"tied": taggerSpec(lanes)}
	for name, body := range map[string][][]any{
		"attention": {l("positions"), l("attention", "heads", 2), l("positions", "kind", "sinusoidal"), l("attention", "causal", true), l("sequence_pool")},
		"residual": {l("positions", "name", "x"), l("rms_norm"), l("dense", "units", 12), l("dot_product_attention", "heads", 2, "rope_theta", 50, "name", "heads"),
			l("add", "from", from("x", "heads"), "name", "y"), l("dot_product_attention", "from", from("y", "x", "y"), "name", "attended"),
			l("add", "from", from("y", "attended"), "name", "z"), l("rms_norm", "name", "norm"), l("add", "from", from("z", "norm")), l("sequence_pool")},
		"recurrent": {l("lstm", "units", 2, "bidirectional", true), l("rnn", "units", 3), l("gru", "units", 4), l("gru", "units", 2, "bidirectional", true, "output", "last")},
		"groups":    {l("conv1d", "filters", 6, "same", true, "groups", 2), l("tanh"), l("conv1d", "filters", 4, "same", true, "groups", 2), l("sequence_pool")},
		"strided": {l("conv1d", "filters", 4, "stride", 2, "padding", 2, "groups", 4), l("tanh"), l("conv1d", "filters", 4, "kernel", 2, "groups", 2), l("gru", "units", 2, "name", "short"),
			l("conv1d", "filters", 4, "causal", true, "dilation", 2, "from", from("table")), l("sequence_pool", "from", from("short"))},
		"conv1d": {l("conv1d", "filters", 3, "same", true), l("tanh"), l("conv1d", "filters", 4, "same", true, "dilation", 2), l("sequence_pool", "kind", "last")},
	} {
		last := len(body) - 1
		body[last-1], body[last] = append(body[last-1], "name", "body"), append(body[last], "name", "pooled")
		s := taggerSpec(lanes)
		s.Model = layers(slices.Concat([][]any{l("embedding", "dim", 4, "from", from("words"), "name", "table")}, body, [][]any{
			l("dense", "tie", "table", "from", from("body")), l("softmax", "name", "tag"), l("concat", "from", from("pooled", "numbers")), l("dense", "name", "score")})...)
		all[name] = s
	}
	return all
}

// taggerBatch returns three records of 0 to 4 words in each of some lanes.
func taggerBatch(step int, lanes ...int) *Batch {
	b := &Batch{Step: step, Lanes: lanes, Rows: []int{0}, Inputs: []Column{{Offsets: []int{0}}, {}}, Targets: make([]Column, 2)}
	words, numbers, tags, score := &b.Inputs[0], &b.Inputs[1], &b.Targets[0], &b.Targets[1]
	for _, lane := range lanes {
		s, at := philox.New(5, philox.Noise, 0, step, lane), uint64(0)
		draw := func(n uint32) int32 { at++; return int32(s.Uint32(at) % n) }
		for range 3 {
			for range draw(5) {
				words.I32, tags.I32, tags.Mask = append(words.I32, draw(6)), append(tags.I32, draw(6)), append(tags.Mask, float32(min(draw(4), 1)))
			}
			words.Offsets = append(words.Offsets, len(words.I32))
			numbers.F32 = append(numbers.F32, float32(draw(9))/4-1, float32(draw(9))/4-1, float32(draw(9))/4-1)
			score.F32, score.Mask = append(score.F32, float32(draw(9))/4), append(score.Mask, float32(min(draw(3), 1)))
			b.Weights = append(b.Weights, float32(1+draw(2)))
		}
		b.Rows = append(b.Rows, b.Len()+3)
	}
	return b
}

// The update of plain SGD is the gradient of the reported loss, by finite differences.
func TestOutputsFollowTheGradientOfTheirWeightedLoss(t *testing.T) {
	tier.Compute(t)
	for name, spec := range tier.SampleKeys(t, tier.CI, 4, taggerSpecs(3)) {
		t.Run(name, func(t *testing.T) { followsGradient(t, spec) })
	}
}

func followsGradient(t *testing.T, spec Spec) {
	spec.Optimizer = makeNode("sgd", "lr", 1.0)
	tr, b := newTrainer(t, mustPlan(t, spec, taggerInput(4)), 9, 3), taggerBatch(0, 0, 1, 2)
	lossAt := func(i int, delta float32) float64 {
		tr.Init()
		tr.params.Flat[i] += delta
		o, _, err := step([]*Trainer{tr}, []*Batch{b})
		if want := o.Metrics[0] + 0.25*o.Metrics[2]; err != nil || o.Loss != want {
			t.Fatalf("loss %v, want %v: %v", o.Loss, want, err)
		}
		return o.Loss
	}
	start := slices.Clone(tr.params.Flat)
	lossAt(0, 0)
	for i, w := range slices.Clone(tr.params.Flat) {
		const h = 4e-3
		if got, want := float64(start[i]-w), (lossAt(i, h)-lossAt(i, -h))/(2*h); math.Abs(got-want) > 1e-3 {
			t.Errorf("gradient %d is %v, want %v", i, got, want)
		}
	}
	if got, want := tr.plan.MetricNames(), from("tag/loss", "tag/accuracy", "score/loss", "score/mae"); !slices.Equal(got, want) {
		t.Errorf("metrics %q, want %q", got, want)
	}
}

func TestNamedRecordsGiveTheSameBitsOnAnyRanksAndMaximumLength(t *testing.T) {
	for name, spec := range taggerSpecs(4) {
		t.Run(name, func(t *testing.T) { sameBitsAnywhere(t, spec) })
	}
}

func sameBitsAnywhere(t *testing.T, spec Spec) {
	train := func(maxLength, rows int, lanes ...[]int) *Trainer {
		plan := mustPlan(t, spec, taggerInput(maxLength))
		var ranks []*Trainer
		for range lanes {
			tr, err := NewTrainer(newEngineOf(t, tensor.Config{Threads: len(lanes)}), plan, rows, 4)
			if err != nil {
				t.Fatal(err)
			}
			tr.Init()
			ranks = append(ranks, tr)
		}
		for s := range 5 {
			var parts []*Batch
			for _, own := range lanes {
				parts = append(parts, taggerBatch(s, own...))
			}
			if _, _, err := step(ranks, parts); err != nil {
				t.Fatal(err)
			}
		}
		return ranks[0]
	}
	one := train(4, 12, []int{0, 1, 2, 3})
	sameState(t, one, train(4, 12, []int{0, 3}, []int{1}, []int{2}))
	sameState(t, one, train(4, 3, []int{0, 1, 2}, []int{3}))
	for i, long := range train(100, 12, []int{0, 1, 2, 3}).ParamTensors() { // a table of positions has more rows
		if short := one.ParamTensors()[i].F32; !slices.Equal(short, long.F32[:len(short)]) {
			t.Errorf("%s depends on the maximum length", long.Name)
		}
	}
	b := taggerBatch(9, 0, 1, 2, 3)
	if n := alloctest.PerRun(3, func() { _ = one.Gradient(b, nil); _, _ = one.Commit() }); n > 0 {
		t.Errorf("a step allocates %v times", n)
	}
}

func TestExecutorsShareParameters(t *testing.T) {
	plan := mustPlan(t, taggerSpec(1), taggerInput(4))
	tr, b := newTrainer(t, plan, 3, 1), taggerBatch(1, 0)
	tensors := tr.ParamTensors()
	if slices.ContainsFunc(tensors, func(t Tensor) bool { return t.Name == "5.weight" }) {
		t.Error("the tied weight is stored twice")
	}
	params, err := NewParameters(plan, tensors)
	if err != nil {
		t.Fatal(err)
	}
	e, err := NewExecutor(newEngine(t), params, 3, 1)
	if err != nil {
		t.Fatal(err)
	}
	tensors[len(tensors)-1].F32[0] = 7 // both see it
	for _, e := range []*Executor{e, tr.Executor()} {
		if _, err := e.Predict(b, 3); err != nil {
			t.Fatal(err)
		}
	}
	for i := range plan.Outputs() {
		if got, want := e.Output(i), tr.Executor().Output(i); len(got.F32) == 0 || !slices.Equal(got.F32, want.F32) {
			t.Errorf("output %d is %v, want %v", i, got, want)
		}
	}
	if tags := e.Output(0); !slices.Equal(tags.Offsets, b.Inputs[0].Offsets) || len(tags.F32) != 6*len(b.Inputs[0].I32) {
		t.Errorf("%d numbers at %v for words at %v", len(tags.F32), tags.Offsets, b.Inputs[0].Offsets)
	}
	b.Inputs[0].Offsets[3] += 9
	if _, err := e.Predict(b, 3); err == nil {
		t.Error("a record beyond the maximum length was accepted")
	}
}

func TestMistakesInNamedNetworks(t *testing.T) {
	for want, change := range map[string]func(s *Spec){
		"set this layer's from":                    func(s *Spec) { s.Model[0].From = nil },
		`did you mean "score"`:                     func(s *Spec) { s.Outputs[1].From = "scor" },
		"expected one of tags, score":              func(s *Spec) { s.Outputs[0].Target = "" },
		"give each target its own loss in outputs": func(s *Spec) { s.Outputs, s.Loss = nil, makeNode("mse") },
		"pool it with sequence_pool":               func(s *Spec) { s.Model[1] = makeNode("flatten") },
		"conv1d layer changes the length":          func(s *Spec) { s.Model[1] = makeNode("conv1d", "filters", 4) },
		"chooses its own padding":                  func(s *Spec) { s.Model[1] = makeNode("conv1d", "filters", 4, "causal", true, "same", true) },
		"transpose it back first":                  func(s *Spec) { s.Model[1] = makeNode("transpose") },
		"with a value of fixed size":               func(s *Spec) { s.Model[1] = makeNode("add", "from", from("table", "numbers")) },
		"but the target has a fixed size":          func(s *Spec) { s.Outputs[0].Target, s.Model[5].Fields["units"] = "score", 6 },
		"table.weight has shape (6, 4)":            func(s *Spec) { s.Model[3].Fields["units"] = 5 },
		"only for a layer that predicts":           func(s *Spec) { delete(s.Model[7].Fields, "units") },
		"no layer reads the input":                 func(s *Spec) { s.Model, s.Outputs = s.Model[:7], s.Outputs[:1] },
	} {
		spec := taggerSpec(1)
		change(&spec)
		if _, err := NewPlan(spec, taggerInput(4)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error %v, want %q", err, want)
		}
	}
}

func TestFrozenParametersAreFree(t *testing.T) {
	spec := classSpec(2, layers(l("dense", "units", 8), l("relu"), l("dense", "units", 500, "lr_factor", 0.0), l("relu"), l("dense", "lr_factor", 0.0)))
	spec.Optimizer = makeNode("adam", "ema", 0.9)
	in := classInput(3, 4)
	plan := mustPlan(t, spec, in)
	a := newTrainer(t, plan, 4, 2)
	if _, _, err := step([]*Trainer{a}, []*Batch{makeBatch(in, 0, 2, 2)}); err != nil {
		t.Fatal(err)
	}
	stored := 0
	for _, tensor := range a.Checkpoint() {
		stored += len(tensor.F32)
	}
	if trained := plan.Trained(); trained != 40 || stored != 4*trained || len(a.grad.Ints) != trained || len(a.opt.EMA.Flat) != trained {
		t.Errorf("%d trained parameters, %d numbers in a checkpoint, %d in the gradient", trained, stored, len(a.grad.Ints))
	}
	for _, state := range [][]Tensor{a.Checkpoint(), a.State()} {
		b, err := NewTrainer(newEngine(t), plan, 4, 2)
		if err == nil {
			err = b.SetState(state)
		}
		if err != nil {
			t.Fatal(err)
		}
		sameState(t, a, b)
	}
	spec.Seed++
	other := newTrainer(t, mustPlan(t, spec, in), 4, 2)
	for range 2 { // with its initial weights, then with a loaded state
		if err := other.SetState(a.Checkpoint()); err == nil || !strings.Contains(err.Error(), "different frozen weights") {
			t.Errorf("a checkpoint with other frozen weights: %v", err)
		}
		if other.frozen.initial {
			if err := other.SetState(a.State()); err != nil {
				t.Fatal(err)
			}
		}
	}
	sameState(t, a, other) // the refused checkpoint has changed nothing
}
