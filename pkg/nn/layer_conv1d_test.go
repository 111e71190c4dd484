package nn

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/alloctest"
)

// A text has the same bits in a batch as alone, and those of a padded text up to rounding.
func TestRandomConvolutionsOfVariableLengths(t *testing.T) {
	const steps, rows, dim = 70, 6, 16
	r := rand.New(rand.NewPCG(1, 2))
	for range 40 {
		model := [][]any{l("embedding", "dim", dim), l("transpose")}
		for range 2 {
			conv := l("conv1d", "filters", dim, "kernel", 1+r.IntN(4), "stride", 1+r.IntN(3), "dilation", 1+r.IntN(3), "groups", []int{1, 2, dim}[r.IntN(3)])
			model = append(model, append(conv, [][]any{{"causal", true}, {"padding", r.IntN(6)}}[r.IntN(2)]...), l("tanh"))
		}
		model = append(model, l("global_avg_pool"), l("dense", "units", 3))
		spec, in := classSpec(1, layers(model...)), paddedInput(steps)
		padded, packed := newTrainer(t, mustPlan(t, spec, in), rows, 1), newTrainer(t, mustPlan(t, spec, named(in, true)), rows, 1)
		tokens := make([]int32, rows*steps)
		for text := range slices.Chunk(tokens, steps) {
			for i := range r.IntN([]int{3, steps + 1}[r.IntN(2)]) {
				text[i] = 1 + r.Int32N(7)
			}
		}
		predict := func(tr *Trainer, b *Batch, rows int) []float32 {
			y, err := tr.Predict(b, rows)
			if err != nil {
				t.Fatal(err)
			}
			return slices.Clone(y)
		}
		batch := func(x []int32) *Batch {
			return &Batch{Lanes: []int{0}, Rows: []int{0, rows}, Inputs: []Column{{I32: x}}, Targets: []Column{{I32: make([]int32, rows)}}}
		}
		all := inColumns(batch(tokens), steps)
		together := predict(packed, all, rows)
		near(t, "outputs", together, doubles(predict(padded, batch(tokens), rows)), 1e-5)
		for i := range rows {
			if alone := predict(packed, inColumns(batch(tokens[i*steps:][:steps]), steps), 1); !slices.Equal(alone, together[3*i:][:3]) {
				t.Errorf("%v: text %d has other bits in a batch", model, i)
			}
		}
		for tr, b := range map[*Trainer]*Batch{padded: batch(tokens), packed: all} {
			if _, _, err := step([]*Trainer{tr}, []*Batch{b}); err != nil {
				t.Fatal(err)
			}
		}
		near(t, "parameters", packed.params.Flat, doubles(padded.params.Flat), 1e-5)
		if n := alloctest.PerRun(1, func() { _ = packed.Gradient(all, nil) }); n > 0 {
			t.Errorf("%v: a step allocates %v times", model, n)
		}
	}
}

func TestSequencesOfOtherLengthsDoNotCombine(t *testing.T) {
	model := layers(l("embedding", "dim", 4, "name", "x"), l("conv1d", "filters", 4, "name", "y"), l("add", "from", from("x", "y")), l("sequence_pool"))
	if _, err := NewPlan(classSpec(1, model), named(paddedInput(9), true)); err == nil || !strings.Contains(err.Error(), "needs sequences of equal length") {
		t.Errorf("error %v", err)
	}
}

// Plans are shortened to the texts at hand, which may all be shorter than the kernel.
func TestConvolutionFitsAnyMaximumLength(t *testing.T) {
	model := layers(l("embedding", "dim", 4), l("conv1d", "filters", 4, "kernel", 4, "dilation", 2), l("sequence_pool"), l("dense", "units", 3))
	var outputs [][]float32
	for _, length := range []int{9, 2} {
		tr := newTrainer(t, mustPlan(t, classSpec(1, model), named(paddedInput(length), true)), 2, 1)
		y, err := tr.Predict(&Batch{Inputs: []Column{{I32: []int32{3, 5, 6}, Offsets: []int{0, 2, 3}}}}, 2)
		if err != nil {
			t.Fatal(err)
		}
		outputs = append(outputs, slices.Clone(y))
	}
	if !slices.Equal(outputs[0], outputs[1]) {
		t.Errorf("outputs %v, but %v for a lower maximum", outputs[0], outputs[1])
	}
}

func TestConvolutionsCostTheSameOnAllTexts(t *testing.T) {
	const steps, dim = 64, 32
	forward := func(in Input, causal bool) float64 {
		model := layers(l("embedding", "dim", dim), l("transpose"), l("conv1d", "filters", dim, "groups", dim, "kernel", 31, "same", !causal, "causal", causal),
			l("global_avg_pool"), l("dense", "units", 3))
		return mustPlan(t, classSpec(1, model), in).Cost(nil).Forward
	}
	padded, full := paddedInput(steps), paddedInput(steps)
	full.Features[0].Padding = nil
	want := forward(full, false)
	for name, got := range map[string]float64{"padded": forward(padded, false), "causal": forward(padded, true), "packed": forward(named(padded, true), false)} {
		if got < 0.8*want || got > 1.2*want {
			t.Errorf("%s: %v operations, but %v without padding", name, got, want)
		}
	}
}

// Lanes without records, and batches without a word, train alike in both forms.
func TestTextsAndLanesMayBeEmpty(t *testing.T) {
	models := textModels()
	models["frozen"] = layers(l("embedding", "dim", 4), l("transpose"), l("conv1d", "filters", 4, "groups", 4, "causal", true, "stride", 2, "lr_factor", 0),
		l("transpose"), l("lstm", "units", 3, "output", "last", "lr_factor", 0), l("dense", "units", 3))
	in := paddedInput(7)
	for name, model := range models {
		spec := classSpec(3, model)
		padded, packed := newTrainer(t, mustPlan(t, spec, in), 8, 3), newTrainer(t, mustPlan(t, spec, named(in, true)), 8, 3)
		for s, rows := range [][]int{{0, 5, 0}, {2, 0, 3}, {1, 1, 1}} {
			b := makeBatch(in, s, rows...)
			if s == 2 {
				clear(b.Input(0).I32)
			}
			for tr, b := range map[*Trainer]*Batch{padded: b, packed: inColumns(b, 7)} {
				if _, _, err := step([]*Trainer{tr}, []*Batch{b}); err != nil {
					t.Fatal(name, err)
				}
			}
		}
		none := makeBatch(in, 3, 0, 0, 0)
		for tr, b := range map[*Trainer]*Batch{padded: none, packed: inColumns(none, 7)} {
			if y, err := tr.Predict(b, 0); len(y) > 0 || err != nil {
				t.Errorf("%s: no records give %v, %v", name, y, err)
			}
			if err := tr.Gradient(b, nil); err != nil {
				t.Error(name, err)
			}
		}
		near(t, name, packed.params.Flat, doubles(padded.params.Flat), 1e-5)
	}
}
