package nn

import (
	"slices"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/engine/exec"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
)

// counted is a layer with a parameter that copies its input and counts rows.
type counted struct{ rows *int }

func (c counted) Forward(p *Pass) {
	*c.rows += p.Rows()
	copy(p.Y(), p.X(0))
}

func (c counted) Backward(p *Pass) {
	if dx := p.DX(0); dx != nil {
		copy(dx, p.DY())
	}
}

func countedKind(rows *int) LayerKind {
	return LayerKind{Entry: Entry{Name: "counted"}, Fit: func(s *Site) Fitted {
		return Fitted{Layer: counted{rows}, Out: s.In[0].Shape, MACs: 1}
	}}
}

// frozenJobs returns networks whose first layers are frozen: with branches that meet
// behind them, with tokens, and with a fused activation.
func frozenJobs() map[string]checkedNetwork {
	frozen := func(s Spec, names string) Spec {
		s.InTurns = true
		s.Groups, s.Optimizer = []Group{group(names, 0, 1)}, makeNode("adamw", "weight_decay", 0.1, "ema", 0.7)
		return s
	}
	text := classInput(3, 6)
	text.Features[0].Tokens = 7
	return map[string]checkedNetwork{
		"images": {frozen(classSpec(2, layers(l("conv2d", "filters", 3, "name", "f1"), l("relu", "name", "a"), l("batch_norm", "name", "f2"), l("counted"),
			l("conv2d", "filters", 3, "name", "f3"), l("tanh", "name", "b"), l("global_avg_pool", "name", "p"), l("global_max_pool", "from", []string{"a"}, "name", "q"),
			l("concat", "from", []string{"p", "q"}), l("dense", "units", 6), l("dropout"), l("dense", "units", 5))), "f[123].*"), classInput(5, 2, 7, 6)},
		"residual": {frozen(classSpec(2, layers(l("conv2d", "filters", 2, "same", true, "name", "f1"), l("batch_norm", "name", "f2"), l("add", "from", []string{"f2", "input"}),
			l("relu"), l("counted", "name", "c"), l("conv2d", "filters", 2, "same", true), l("batch_norm", "name", "n"), l("add", "from", []string{"n", "c"}),
			l("tanh"), l("flatten"), l("dense", "units", 5))), "f[12].*"), classInput(5, 2, 7, 6)},
		"tokens": {frozen(classSpec(2, layers(l("embedding", "dim", 4, "name", "f1"), l("counted"), l("gru", "units", 4, "padding", 2, "name", "f2"),
			l("attention", "padding", 2), l("lstm", "units", 3, "output", "last"), l("dense", "units", 3))), "f[12].*"), text},
	}
}

// Fixed layers compute each record once, and the results have the same bits as when they
// compute it in every epoch, even if not all records fit.
func TestFeaturesAreKept(t *testing.T) {
	for name, n := range frozenJobs() {
		for _, room := range []int64{0, 3, 100} {
			t.Run(name, func(t *testing.T) {
				seen := 0
				n.spec.Custom.Layers = []LayerKind{countedKind(&seen)}
				plan := mustPlan(t, n.spec, n.in)
				plain, keeping := newTrainer(t, plan, 8, 2), newTrainer(t, plan, 3, 2) // in turns, too
				keeping.KeepFeatures(room*4*int64(plan.Features()), 16, 16)
				counts := [2]int{}
				for s := range 6 {
					for i, tr := range []*Trainer{plain, keeping} {
						seen = 0
						b := shuffled(n.in, s)
						if _, _, err := step([]*Trainer{tr}, []*Batch{b}); err != nil {
							t.Fatal(err)
						}
						tr.ResetEval()
						if err := tr.Evaluate(b); err != nil {
							t.Fatal(err)
						}
						counts[i] += seen
					}
					sameState(t, plain, keeping)
					if !slices.Equal(plain.EvalStats(), keeping.EvalStats()) {
						t.Fatalf("step %d: the evaluation differs", s)
					}
				}
				for j, p := range plan.g.Params {
					if p.Factor == 0 && !slices.Equal(keeping.opt.EMA.Values[j], keeping.params.Values[j]) {
						t.Errorf("%s: the running mean of what is frozen has moved", p.FullName)
					}
				}
				if want := map[int64]int{0: counts[0], 100: 2 * 8}[room]; want > 0 && counts[1] != want || room == 3 && counts[1] >= counts[0] {
					t.Errorf("fixed layers saw %d rows, without room %d", counts[1], counts[0])
				}
			})
		}
	}
}

// A prediction reuses the cached features of the dataset that the caller names, and no others.
func TestPredictionsReuseFeatures(t *testing.T) {
	for name, n := range frozenJobs() {
		seen := 0
		n.spec.Custom.Layers = []LayerKind{countedKind(&seen)}
		plan := mustPlan(t, n.spec, n.in)
		tr, b := newTrainer(t, plan, 8, 2), shuffled(n.in, 0)
		tr.KeepFeatures(1<<20, 16, 16)
		if _, _, err := step([]*Trainer{tr}, []*Batch{b}); err != nil {
			t.Fatal(err)
		}

		var want []float32
		for i, c := range []struct {
			source   exec.Source
			computed int
		}{{exec.UnstatedRecords, 5}, {exec.TrainingRecords, 0}, {exec.EvaluatedRecords, 5}, {exec.EvaluatedRecords, 0}, {exec.OtherRecords, 5}} {
			seen = 0
			err := tr.OnRecords(c.source, func() error {
				y, err := tr.Predict(b, b.Len())
				got := slices.Concat(y, tr.Executor().HeadInput())
				if i == 0 {
					want = got
				} else if !slices.Equal(got, want) {
					t.Errorf("%s: prediction %d differs from the first", name, i)
				}
				return err
			})
			if err != nil {
				t.Fatal(err)
			}
			if seen != c.computed {
				t.Errorf("%s: prediction %d computed %d records, want %d", name, i, seen, c.computed)
			}
		}
	}
}

func TestTrainsOnlyHead(t *testing.T) {
	frozen := l("dense", "units", 4, "lr_factor", 0.0)
	for name, c := range map[string]struct {
		before []any
		want   bool
	}{
		"dropout":            {l("dropout"), true},
		"frozen batch_norm":  {l("batch_norm", "lr_factor", 0.0), true},
		"trained dense":      {l("dense", "units", 4), false},
		"running statistics": {l("batch_norm", "affine", false), false},
	} {
		plan := mustPlan(t, classSpec(1, layers(frozen, c.before, l("dense", "units", 3))), classInput(3, 5))
		if got := plan.TrainsOnlyHead(); got != c.want {
			t.Errorf("%s before the head: got %t, want %t", name, got, c.want)
		}
	}
}

// shuffled returns 5 of 8 records, different ones in every step.
func shuffled(in Input, step int) *Batch {
	all, b := makeBatch(in, 0, 5, 3), makeBatch(in, 0, 3, 2)
	b.Step = step
	for r := range 5 {
		id := (step*3 + r*5) % 8
		b.Records = append(b.Records, int64(id))
		n := shapes.Size(in.Features[0].Shape)
		if in.Features[0].Tokens > 0 {
			copy(b.Inputs[0].I32[r*n:][:n], all.Inputs[0].I32[id*n:])
		} else {
			copy(b.Inputs[0].F32[r*n:][:n], all.Inputs[0].F32[id*n:])
		}
		b.Targets[0].I32[r] = all.Targets[0].I32[id]
	}
	return b
}

// Layers whose output differs between epochs are not fixed, nor are those behind them.
func TestWhatIsNotFixed(t *testing.T) {
	for name, c := range map[string]struct {
		model []Node
		want  int
	}{
		"all trained":                 {layers(l("dense", "units", 4), l("dense", "units", 5)), 0},
		"no frozen layer multiplies":  {layers(l("relu"), l("dense", "units", 5)), 0},
		"frozen behind a trained one": {layers(l("dense", "units", 4), l("dense", "units", 3, "name", "f1"), l("dense", "units", 5)), 0},
		"frozen behind dropout":       {layers(l("dropout"), l("dense", "units", 3, "name", "f1"), l("dense", "units", 5)), 0},
		"up to dropout":               {layers(l("dense", "units", 3, "name", "f1"), l("dropout"), l("dense", "units", 4, "name", "f2"), l("dense", "units", 5)), 3},
		"up to a batch-norm":          {layers(l("dense", "units", 3, "name", "f1"), l("batch_norm"), l("dense", "units", 5)), 3},
		"behind a frozen batch-norm":  {layers(l("dense", "units", 3, "name", "f1"), l("batch_norm", "name", "f2"), l("dense", "units", 2, "name", "f3"), l("dense", "units", 5)), 2},
		"two values":                  {layers(l("dense", "units", 3, "name", "f1"), l("dense", "units", 2, "name", "f2"), l("concat", "from", []string{"f1", "f2"}), l("dense", "units", 5)), 5},
	} {
		spec := classSpec(2, c.model)
		if name != "all trained" && name != "no frozen layer multiplies" {
			spec.Groups = []Group{group("f[123].*", 0, 1)}
		}
		if got := mustPlan(t, spec, classInput(5, 3)).Features(); got != c.want {
			t.Errorf("%s: %d numbers a record, want %d", name, got, c.want)
		}
	}
}
