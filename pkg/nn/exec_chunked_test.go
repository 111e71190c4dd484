package nn

import (
	"slices"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/alloctest"
)

// languageInput describes texts of at most that many tokens, with a class for each.
func languageInput(length, tokens int, packed bool) Input {
	if !packed {
		return inputOf(Value{Shape: []int{length}, Tokens: tokens}, Target{Kind: TargetClass, Classes: tokens, Shape: []int{length}})
	}
	return Input{Features: []Feature{{Name: "text", Value: Value{Shape: []int{length}, Tokens: tokens, Variable: true}}},
		Targets: []Target{{Name: "next", Kind: TargetClass, Classes: tokens, Shape: []int{length}, Along: "text"}}}
}

// languageBatch returns texts of 5 tokens in lanes of different sizes. If they are packed, every
// third position is masked.
func languageBatch(step, tokens int, packed bool) *Batch {
	b := makeBatch(languageInput(5, tokens, false), step, 1, 0, 4, 1, 2)
	b.Weights = []float32{1, 0.5, 0, 1, 2, 1, 1, 3}
	if !packed {
		return b
	}
	text, next := Column{I32: b.Inputs[0].I32}, Column{I32: b.Targets[0].I32}
	for r := range b.Len() + 1 {
		text.Offsets = append(text.Offsets, 5*r-(r+1)/2)
	}
	for i := range b.Inputs[0].I32 {
		next.Mask = append(next.Mask, float32(min(i%3, 1)))
	}
	b.Inputs, b.Targets = []Column{text}, []Column{next}
	return b
}

func TestChunksChangeNoBit(t *testing.T) {
	const tokens = 300 // enough for row scales in 8 bits
	body := [][]any{l("embedding", "dim", 6, "name", "words"), l("dense", "units", 6), l("layer_norm")}
	for name, c := range map[string]struct {
		head   []any
		change func(s *Spec)
	}{
		"plain":    {l("dense"), func(*Spec) {}},
		"frozen":   {l("dense", "lr_factor", 0), func(*Spec) {}},
		"tied":     {l("dense", "tie", "words", "bias", false), func(*Spec) {}},
		"capped":   {l("dense", "softcap", 0.7), func(*Spec) {}},
		"fast":     {l("dense"), func(s *Spec) { s.Exact = false }},
		"int16":    {l("dense", "tie", "words"), func(s *Spec) { s.GradientBits = 16 }},
		"int8":     {l("dense"), func(s *Spec) { s.GradientBits = 8 }},
		"smoothed": {l("dense"), func(s *Spec) { s.Loss = makeNode("cross_entropy", "label_smoothing", 0.1, "ignore", 3) }},
	} {
		spec := classSpec(5, layers(append(slices.Clone(body), c.head)...))
		spec.Metrics = append(spec.Metrics, makeNode("perplexity"), makeNode("top_k", "k", 100))
		c.change(&spec)
		for _, packed := range []bool{false, true} {
			whole, want := trainInChunks(t, spec, tokens, packed, 0)
			for _, rows := range []int{1, 7, 12, 1000} {
				chunked, got := trainInChunks(t, spec, tokens, packed, rows)
				if tensor := differing(whole, chunked); tensor != "" || !slices.Equal(got, want) {
					t.Errorf("%s, packed %t, chunks of %d rows: tensor %q differs; results %v, want %v", name, packed, rows, tensor, got, want)
				}
				samePredictions(t, name, chunked, languageBatch(0, tokens, packed))
			}
		}
	}
}

// trainInChunks takes two steps and evaluates, with whole logits if rows is 0. It returns all
// losses and metrics.
func trainInChunks(t *testing.T, spec Spec, tokens int, packed bool, rows int) (tr *Trainer, results []float64) {
	t.Helper()
	plan := mustPlan(t, spec, languageInput(5, tokens, packed))
	if rows > 0 {
		if plan.g.Chunked = plan.g.FindChunkedHead(0, rows); plan.g.Chunked == nil {
			t.Fatal("no chunked head")
		}
	}
	tr = newTrainer(t, plan, 8, 5)
	for i := range 2 {
		poison(tr.exec)
		o, _, err := step([]*Trainer{tr}, []*Batch{languageBatch(i, tokens, packed)})
		if err != nil {
			t.Fatal(err)
		}
		results = append(append(results, o.Loss), o.Metrics...)
	}
	if err := tr.Evaluate(languageBatch(2, tokens, packed)); err != nil {
		t.Fatal(err)
	}
	tr.EvalStats()
	loss, metrics, err := tr.EvalResult()
	if err != nil {
		t.Fatal(err)
	}
	return tr, append(append(results, loss), metrics...)
}

func TestLogitsAreNeverWhole(t *testing.T) {
	const length, tokens, rows = 512, 2048, 16
	in := languageInput(length, tokens, false)
	plan := mustPlan(t, classSpec(1, layers(l("embedding", "dim", 4), l("dense"))), in)
	tr := newTrainer(t, plan, rows, 1)
	took := float64(tr.exec.run.Mem.Arena.Used())
	if estimate := plan.Memory(rows, 1); took > 4*rows*length*tokens/10 || estimate < 0.9*took || estimate > 1.02*took {
		t.Errorf("the trainer took %.0f bytes, estimated %.0f", took, estimate)
	}
	b := makeBatch(in, 0, 1)
	if n := alloctest.PerRun(1, func() { _ = tr.Gradient(b, nil) }); n > 0 {
		t.Errorf("a step allocates %v times", n)
	}
}
