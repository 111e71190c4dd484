package nn

import (
	"fmt"
	"math"
	"slices"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/engine/record"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// withMemory returns a trainer with another memory plan. Unless it shares, every block has memory
// of its own.
func withMemory(t *testing.T, plan *Plan, share bool, budget int) *Trainer {
	tr, m := newTrainer(t, plan, 8, 2), plan.g.FindLifetimes(true, budget, 0)
	for _, b := range m.Blocks {
		if !share {
			b.Pin()
		}
	}
	m.Place()
	tr.exec.run.Mem.AllocateBlocks(m)
	tr.ShareWith(func([]int32) error { return nil }) // convolutions postpone work
	return tr
}

// poison fills the activations with NaN, which spreads if a layer reads what it has not written.
func poison(e *Executor) { e.run.Eng.Fill(e.run.Mem.Shared, float32(math.NaN())) }

func memoryTestNetworks(t *testing.T, seeds uint64) map[string]checkedNetwork {
	all := networks()
	for name, spec := range taggerSpecs(2) {
		all["named "+name] = checkedNetwork{spec, taggerInput(4)}
	}
	for seed := range seeds {
		all[fmt.Sprint("residual ", seed)] = randomResidual(seed)
		all[fmt.Sprint("random ", seed)], _ = randomNetwork(t, seed)
	}
	conv := l("conv2d", "filters", 3, "same", true)
	all["recomputed twice"] = checkedNetwork{classSpec(2, layers(conv, l("batch_norm"), l("silu"), conv, l("batch_norm", "over", "lane"), l("clip"),
		conv, l("flatten"), l("layer_norm"), l("gelu"), l("dense", "units", 3))), classInput(3, 1, 4, 4)}
	return all
}

func TestMemoryPlanChangesNoBit(t *testing.T) {
	tier.Compute(t)
	recomputed := map[string]bool{}
	for name, n := range memoryTestNetworks(t, tier.Below(tier.CI, 5, tier.Pick[uint64](20, 60))) {
		plan := mustPlan(t, n.spec, n.in)
		trainers := []*Trainer{withMemory(t, plan, false, 0), withMemory(t, plan, true, 60), withMemory(t, plan, true, math.MaxInt)}
		var b *Batch
		for s := range 2 {
			if b = makeBatch(n.in, s, 3, 2+s); n.in.Features[0].Name != record.InputName {
				b = taggerBatch(s, 0, 1)
			}
			for i, tr := range trainers {
				if i > 0 {
					poison(tr.exec)
				}
				if _, _, err := step([]*Trainer{tr}, []*Batch{b}); err != nil {
					t.Fatalf("%s, plan %d: %v", name, i, err)
				}
				if tensor := differing(trainers[0], tr); tensor != "" {
					t.Fatalf("%s, plan %d: %s differs:\n%s", name, i, tensor, n.describe())
				}
			}
		}
		for _, u := range trainers[2].exec.run.Mem.Units {
			for _, j := range u.Recompute {
				recomputed[plan.g.Nodes[j].Kind] = true
			}
		}
		if !plan.Drawn() {
			samePredictions(t, name, trainers[0], b)
		}
	}
	for _, kind := range []string{"batch_norm", "layer_norm", "rms_norm", "gelu", "silu", "multiply"} {
		if !recomputed[kind] {
			t.Errorf("no network recomputes %s", kind)
		}
	}
}

// samePredictions compares a trainer with an executor that has the memory plan of inference.
func samePredictions(t *testing.T, name string, tr *Trainer, b *Batch) {
	e, err := NewExecutor(tr.exec.run.Eng, &Parameters{tr.exec.run.Params, tr.plan}, 8, tr.plan.Lanes())
	if err != nil {
		t.Fatal(err)
	}
	poison(e)
	for _, e := range []*Executor{e, tr.exec} {
		if _, err := e.Predict(b, b.Len()); err != nil {
			t.Fatal(name, err)
		}
	}
	for i := range tr.plan.Outputs() {
		if !slices.Equal(e.Output(i).F32, tr.exec.Output(i).F32) {
			t.Errorf("%s: output %d differs in inference", name, i)
		}
	}
}

// Depth costs only what the backward pass cannot recompute, and nothing in inference or frozen layers.
func TestMemoryPerLayer(t *testing.T) {
	const value = 32 * 128 * 128
	size := func(depth int, train bool, factor float64) int {
		var model [][]any
		for range depth {
			model = append(model, l("conv2d", "filters", 32, "same", true, "lr_factor", factor), l("batch_norm", "lr_factor", factor), l("relu"))
		}
		model = append(model, l("flatten"), l("dense", "units", 3))
		return mustPlan(t, classSpec(2, layers(model...)), classInput(3, 32, 128, 128)).g.PlanMemory(train, 0).Size
	}
	for _, c := range []struct {
		name   string
		train  bool
		factor float64
		values int
	}{{"training", true, 1, 1}, {"frozen", true, 0, 0}, {"inference", false, 1, 0}} {
		if got := size(12, c.train, c.factor) - size(8, c.train, c.factor); got != 4*c.values*value {
			t.Errorf("%s: 4 more layers take %d elements, want %d", c.name, got, 4*c.values*value)
		}
	}
}

// everyOther copies its input to the even outputs, by way of Keep, and leaves the odd ones at 0.
type everyOther struct{ x []float32 }

func (l *everyOther) Forward(p *Pass) {
	l.x = p.X(0)
	for i, x := range l.x {
		p.Keep(0)[2*i] = x
		p.Y()[2*i] = p.Keep(0)[2*i] + p.Keep(0)[2*i+1]
	}
}

func (l *everyOther) Backward(p *Pass) {
	for i, x := range l.x {
		p.DX(0)[i] = p.DY()[2*i] + x - p.Keep(0)[2*i]
	}
}

func TestCustomLayersOwnTheirBuffers(t *testing.T) {
	wide := l("dense", "units", 16)
	spec := classSpec(2, layers(wide, l("gelu"), wide, l("gelu"), l("every_other"), wide, l("gelu"), wide, l("gelu"), l("dense", "units", 3)))
	spec.Custom.Layers = []LayerKind{{Entry: Entry{Name: "every_other"}, Fit: func(*Site) Fitted {
		return Fitted{Layer: &everyOther{}, Out: []int{32}, Keep: []int{32}}
	}}}
	in := classInput(3, 4)
	plan := mustPlan(t, spec, in)
	own, shared := withMemory(t, plan, false, 0), withMemory(t, plan, true, math.MaxInt)
	e, err := NewExecutor(shared.exec.run.Eng, &Parameters{shared.exec.run.Params, shared.plan}, 8, 2)
	if err != nil {
		t.Fatal(err)
	}
	for s := range 3 {
		b := makeBatch(in, s, 3, 3)
		for _, tr := range []*Trainer{own, shared} {
			if _, _, err := step([]*Trainer{tr}, []*Batch{b}); err != nil {
				t.Fatal(err)
			}
		}
		if tensor := differing(own, shared); tensor != "" {
			t.Fatalf("step %d: %s differs", s, tensor)
		}
		want, _ := own.exec.Predict(b, b.Len())
		if got, err := e.Predict(b, b.Len()); err != nil || !slices.Equal(got, want) {
			t.Fatalf("step %d: predicted %v, want %v; error %v", s, got, want, err)
		}
	}
}

// asking records whether its forward passes see that the gradient of their input is needed.
type asking struct{ answers *[]bool }

func (l asking) Forward(p *Pass) {
	*l.answers = append(*l.answers, p.DX(0) != nil)
	copy(p.Y(), p.X(0))
}

func (asking) Backward(p *Pass) { copy(p.DX(0), p.DY()) }

// Otherwise the first step after a restart would differ from the others.
func TestCustomLayersSeeDXInEveryForwardPass(t *testing.T) {
	var answers []bool
	spec, in := classSpec(1, layers(l("dense", "units", 4), l("asking"), l("dense", "units", 3))), classInput(3, 4)
	spec.Custom.Layers = []LayerKind{{Entry: Entry{Name: "asking"}, Fit: func(s *Site) Fitted { return Fitted{Layer: asking{&answers}, Out: s.In[0].Shape} }}}
	if err := newTrainer(t, mustPlan(t, spec, in), 3, 1).Gradient(makeBatch(in, 0, 3), nil); err != nil || !slices.Equal(answers, []bool{true}) {
		t.Errorf("%v, %v", answers, err)
	}
}
