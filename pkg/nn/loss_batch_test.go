package nn

import (
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/alloctest"
)

func batchEntry(records int, loss ...[]any) any {
	return map[string]any{"records": records, "layers": composed("raw", loss...).Fields["layers"]}
}

// rootOfMean is the RMSE of any batch.
func rootOfMean() any {
	return batchEntry(0, l("reduce", "name", "sum"), l("divide", "from", from("sum", "records")), l("sqrt"))
}

// pairsOf pairs each of n records with the others, and weights it by its place.
func pairsOf(n int) any {
	return batchEntry(n, l("tanh", "name", "z"), l("matmul", "from", from("z", "z"), "transposed", true), l("reduce", "kind", "logsumexp"), l("flatten", "name", "each"),
		l("values", "of", []any{0.1}, "runs", []any{n}, "step", 0.05, "name", "places"), l("dot", "from", from("each", "places")))
}

// batchSpec returns a job of three lanes, whose loss gathers the squared errors.
func batchSpec(entries ...any) Spec {
	s := rawSpec(allErrors()[:2])
	s.Lanes, s.GlobalBatch, s.Loss.Fields["batch"] = 3, 7, entries
	return s
}

// laneOf returns one lane of a batch of tripleInput(4).
func laneOf(b *Batch, lane int) *Batch {
	from, to := b.Rows[lane], b.Rows[lane+1]
	return &Batch{Lanes: []int{lane}, Rows: []int{0, to - from}, Inputs: []Column{{F32: b.Inputs[0].F32[4*from : 4*to]}}, Targets: []Column{{F32: b.Targets[0].F32[3*from : 3*to]}}}
}

func TestBatchLossGradient(t *testing.T) {
	in := tripleInput(4)
	tr := newTrainer(t, mustPlan(t, batchSpec(pairsOf(7), pairsOf(2), rootOfMean()), in), 9, 3)
	for _, rows := range [][]int{{3, 2, 2}, {1, 1, 0}, {2, 2, 1}, {1, 0, 0}} {
		inspect := func(i int, delta float32) Inspection {
			tr.Init()
			tensors := tr.ParamTensors()
			tensors[0].F32[i] += delta
			if err := tr.SetParams(tensors); err != nil {
				t.Fatal(err)
			}
			got, err := tr.Inspect(makeBatch(in, 0, rows...))
			if err != nil {
				t.Fatal(err)
			}
			return got
		}
		for i, got := range inspect(0, 0).Gradients[0].F32 {
			const h = 2e-3
			if want := (inspect(i, h).Loss - inspect(i, -h).Loss) / (2 * h); !(math.Abs(float64(got)-want) < 2e-3*(1+math.Abs(want))) {
				t.Errorf("lanes of %v: gradient %d is %v, want %v", rows, i, got, want)
			}
		}
	}
}

func TestBatchLossGivesTheSameBitsOnAnyRanks(t *testing.T) {
	in := tripleInput(4)
	plan := mustPlan(t, batchSpec(pairsOf(7), pairsOf(2), rootOfMean()), in)
	one, three := newTrainer(t, plan, 9, 3), []*Trainer{newTrainer(t, plan, 3, 1), newTrainer(t, plan, 3, 1), newTrainer(t, plan, 3, 1)}
	for s, rows := range [][]int{{3, 2, 2}, {1, 1, 0}, {2, 2, 1}, {1, 0, 0}} {
		b := makeBatch(in, s, rows...)
		want, _, err := step([]*Trainer{one}, []*Batch{b})
		if err != nil {
			t.Fatal(err)
		}
		if got, _, err := step(three, []*Batch{laneOf(b, 0), laneOf(b, 1), laneOf(b, 2)}); err != nil || got.Loss != want.Loss {
			t.Fatalf("lanes of %v: loss %v, want %v: %v", rows, got.Loss, want.Loss, err)
		}
	}
	sameState(t, one, three[2])
	b := makeBatch(in, 0, 3, 2, 2)
	if n := alloctest.PerRun(3, func() { _ = one.Gradient(b, nil); _, _ = one.Commit() }); n > 0 {
		t.Errorf("a step allocates %v times", n)
	}
}

func TestBatchThatTheLossCannotCompute(t *testing.T) {
	in := tripleInput(4)
	tr, full, short := newTrainer(t, mustPlan(t, batchSpec(pairsOf(7)), in), 9, 3), makeBatch(in, 0, 3, 2, 2), makeBatch(in, 1, 1, 1, 1)
	want, err := tr.Inspect(full)
	if err != nil || tr.Evaluate(full) != nil || tr.Evaluate(short) != nil {
		t.Fatal("cannot evaluate", err)
	}
	tr.EvalStats()
	if got, _, err := tr.EvalResult(); err != nil || got != want.Loss {
		t.Errorf("evaluated %v, want the loss of the full batch, %v: %v", got, want.Loss, err)
	}
	if tr.ResetEval(); tr.Evaluate(short) != nil {
		t.Fatal("cannot evaluate")
	}
	tr.EvalStats()
	if _, _, err := tr.EvalResult(); err == nil || !strings.Contains(err.Error(), "batches of [7] records") {
		t.Errorf("only a short batch: %v", err)
	}
	full.Weights = slices.Repeat([]float32{2}, 7)
	for want, b := range map[string]*Batch{"batch sizes [7]": short, "has the weight 2": full, "a lane has 4 rows": makeBatch(in, 0, 4, 2, 1)} {
		if err := tr.Gradient(b, nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestMistakesInBatchLosses(t *testing.T) {
	only := func(layer []any) func(*Spec) { return func(s *Spec) { *s = batchSpec(batchEntry(7, layer)) } }
	for want, change := range map[string]func(s *Spec){
		"remove local_steps":                     func(s *Spec) { s.LocalSteps = new(makeNode("local_steps", "steps", 2)) },
		"remove workers.records":                 func(s *Spec) { s.InTurns = true },
		"remove `divisor` and `reduction`":       func(s *Spec) { s.Loss.Fields["reduction"] = "sum" },
		"only to a custom loss with `like: raw`": func(s *Spec) { s.Loss.Fields["like"] = "mse" },
		"two entries with records: 7":            func(s *Spec) { *s = batchSpec(pairsOf(7), pairsOf(7)) },
		"output the shape (7, 1)":                only(l("reduce")),
		`layer named "target"`:                   only(l("reduce", "from", from("target"))),
		"`runs` has 2 entries":                   only(l("values", "of", []any{1}, "runs", []any{1, 2})),
		"add up to more than 1677":               only(l("values", "of", []any{1}, "runs", []any{1 << 25})),
	} {
		spec := batchSpec(rootOfMean())
		change(&spec)
		if _, err := NewPlan(spec, tripleInput(4)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
