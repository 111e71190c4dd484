package nn

import (
	"context"
	"encoding/json"
	"errors"
	"math"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// muonNetwork has square, wide and tall matrices, three of them in one parameter.
func muonNetwork(lanes, dim int, fields ...any) checkedNetwork {
	s := classSpec(lanes, layers(l("embedding", "dim", dim), l("attention", "heads", 2), l("dense", "units", 3*dim), l("tanh"), l("dense", "units", dim), l("dense", "units", 11)))
	s.Optimizer = makeNode(append([]any{"muon"}, fields...)...)
	return checkedNetwork{s, inputOf(Value{Shape: []int{4}, Tokens: 11}, Target{Kind: TargetClass, Classes: 11, Shape: []int{4}})}
}

// Four steps move every parameter as in testdata/golden_muon.py. Rounding to 8 bits adds a relative RMS error of
// about 1 % to each update. torch.optim.Muon is allowed its own distance from float64 on top of that. That reaches 15 % for
// matrices of low rank, whose rounding errors of 2^-9 the iterations magnify, and is about 1 % for the convolutions.
func TestMuonFollowsPyTorch(t *testing.T) {
	var cases []struct {
		golden
		BFloat16 [][]float64
	}
	data, err := os.ReadFile("testdata/muon.json")
	if err != nil || json.Unmarshal(data, &cases) != nil || len(cases) == 0 {
		t.Fatal("cannot read the golden file", err)
	}
	for _, g := range cases {
		tr := newTrainer(t, g.plan(t, true), g.Batch, g.Lanes)
		fillGolden(tr)
		start := slices.Clone(tr.params.Flat)
		for s := range g.Steps {
			if _, _, err := g.step(tr, s); err != nil {
				t.Fatal(err)
			}
		}
		for j, p := range tr.plan.g.Params {
			got, exact, torch := tr.params.Values[j], float32s(g.Parameters[j]), float32s(g.BFloat16[j])
			moved := distance(start[p.Offset:], exact)
			ours, theirs, apart := distance(got, exact)/moved, distance(torch, exact)/moved, distance(got, torch)/moved
			t.Logf("%s %s: errors of %.4f, and %.4f in bfloat16", g.Name, p.FullName, ours, theirs)
			if !(ours < 0.02 && apart < 0.02+theirs && theirs < 0.2) {
				t.Errorf("%s %s: %.3f of the move from float64, and %.3f from torch.optim.Muon", g.Name, p.FullName, ours, apart)
			}
		}
	}
}

func distance(a, b []float32) float64 {
	sum := 0.0
	for i, v := range b {
		sum += math.Pow(float64(a[i]-v), 2)
	}
	return math.Sqrt(sum)
}

func TestMuonChoosesHiddenMatrices(t *testing.T) {
	dense := func(fields ...any) []any { return append([]any{"dense", "units", 11}, fields...) }
	tokens, images := muonNetwork(2, 8).in, classInput(11, 8, 6, 6)
	for name, c := range map[string]struct {
		model [][]any
		in    Input
		want  map[string]int
	}{
		"dense":  {[][]any{dense(), l("tanh"), dense(), l("layer_norm"), dense(), l("layer_norm")}, classInput(11, 9), map[string]int{"2.weight": 1}},
		"thin":   {[][]any{dense(), l("dense", "units", 7), dense(), dense()}, classInput(11, 9), nil},
		"frozen": {[][]any{dense("lr_factor", 0), dense(), dense("lr_factor", 0), dense("lora_rank", 8), dense()}, classInput(11, 9), map[string]int{"1.weight": 1}},
		"tied": {[][]any{l("embedding", "dim", 11, "name", "e"), dense("tie", "e"), dense("name", "a"), dense("tie", "a"), dense("name", "b"), dense("tie", "b")},
			tokens, map[string]int{"a.weight": 1}},
		"sequences": {[][]any{l("embedding", "dim", 8), l("positions"), l("attention", "heads", 2), l("gru", "units", 8), dense()},
			tokens, map[string]int{"2.in_proj_weight": 3, "2.out_proj.weight": 1, "3.weight_ih_l0": 3, "3.weight_hh_l0": 3}},
		"images": {[][]any{l("conv2d", "filters", 16), l("conv2d", "filters", 16, "groups", 16), l("conv2d", "filters", 16, "groups", 2, "kernel", 2), l("flatten"), dense()},
			images, map[string]int{"2.weight": 2}},
	} {
		spec := classSpec(2, layers(c.model...))
		spec.Optimizer = makeNode("muon")
		plan, got := mustPlan(t, spec, c.in), map[string]int{}
		for _, p := range plan.g.Params {
			if p.Matrices > 0 {
				got[p.FullName] = p.Matrices
			}
		}
		if len(got)+len(c.want) > 0 && !cmp.Equal(got, c.want) {
			t.Errorf("%s: matrices %v, want %v", name, got, c.want)
		}
		if warned := len(plan.g.Warnings) > 0 && strings.Contains(plan.g.Warnings.Error(), "falls back to adamw"); warned != (c.want == nil) {
			t.Errorf("%s: warnings %v", name, plan.g.Warnings)
		}
		for _, s := range newTrainer(t, plan, 2, 2).State() {
			if param, ok := strings.CutPrefix(s.Name, "optimizer.variance."); ok && got[param] > 0 {
				t.Errorf("%s: the state has %s", name, s.Name)
			}
		}
	}
}

// Threads take whole matrices or share one, by its size and by their number. Steps allocate nothing.
func TestMuonOnThreads(t *testing.T) {
	n := muonNetwork(2, 136, "clip_norm", 0.5, "l1", 1e-4, "max_norm", 1, "ema", 0.5)
	plan, b := mustPlan(t, n.spec, n.in), makeBatch(n.in, 0, 5, 3)
	var first *Trainer
	for _, threads := range []int{1, 2, 7} {
		tr, err := NewTrainer(newEngineOf(t, tensor.Config{Threads: threads}), plan, 8, 2)
		if err != nil {
			t.Fatal(err)
		}
		tr.Init()
		once := func() {
			if err := tr.Gradient(b, nil); err != nil {
				t.Fatal(err)
			}
			if _, err := tr.Commit(); err != nil {
				t.Fatal(err)
			}
		}
		once() // the probe
		if allocs := testing.AllocsPerRun(3, once); threads == 1 {
			if first = tr; allocs > 0 {
				t.Errorf("%v allocations in a step", allocs)
			}
		}
		sameState(t, first, tr)
	}
}

// A failed exchange leaves the state as it was, also for the second network of a recipe. Parts that are computed one by
// one, over stale words, give the state of a trainer that does not divide.
func TestMuonDivided(t *testing.T) {
	gan := checkedNetwork{classSpec(2, layers(l("dense", "units", 9), l("dense", "units", 9), l("dense", "units", 4))), classInput(2, 4)}
	gan.spec.Recipe = makeNode("gan", "discriminator_steps", 0, "discriminator", layers(l("dense", "units", 8), l("dense", "units", 8), l("dense", "units", 1)))
	gan.spec.Loss, gan.spec.Metrics, gan.spec.Optimizer = makeNode("mse"), nil, makeNode("muon")
	quantized, errBroken := muonNetwork(2, 12, "ema", 0.5), errors.New("broken")
	quantized.spec.GradientBits = 8
	for _, n := range []checkedNetwork{gan, quantized} {
		for _, ranks := range []int{1, 3, 8} {
			plan := mustPlan(t, n.spec, n.in)
			alone, divided, exchanges := newTrainer(t, plan, 8, 2), newTrainer(t, plan, 8, 2), 0
			divided.DivideUpdates(ranks, func(d Directions) error {
				for rank, part := range d.Parts() {
					copy(part, slices.Repeat([]int32{-1}, len(part)))
					if err := d.Compute(rank); err != nil {
						return err
					}
				}
				if exchanges++; exchanges == 2*len(plan.g.Nets) {
					return errBroken
				}
				return nil
			})
			for s := range 3 {
				b := []*Batch{makeBatch(n.in, s, 5, 3)}
				if s == 1 {
					if _, _, err := step([]*Trainer{divided}, b); !errors.Is(err, errBroken) {
						t.Fatal(err)
					}
					sameState(t, alone, divided)
				}
				for _, tr := range []*Trainer{alone, divided} {
					if _, _, err := step([]*Trainer{tr}, b); err != nil {
						t.Fatal(err)
					}
				}
				sameState(t, alone, divided)
			}
		}
	}
}

// The words that WatchDirections reports do not change afterwards, whichever thread computes a matrix.
func TestMuonReportsFinalWords(t *testing.T) {
	n := muonNetwork(2, 96)
	for _, threads := range []int{1, 3} {
		eng, err := tensor.New(tensor.Config{Threads: threads})
		if err != nil {
			t.Fatal(err)
		}
		defer eng.Close()
		tr, err := NewTrainer(eng, mustPlan(t, n.spec, n.in), 2, 2)
		if err != nil {
			t.Fatal(err)
		}
		tr.Init()

		var sent []int32
		calls := 0
		tr.DivideUpdates(1, func(d Directions) error {
			part := d.Parts()[0]
			clear(part)
			sent, calls = nil, 0
			tr.WatchDirections(func(words int) {
				sent = append(sent, part[len(sent):words]...)
				calls++
			})
			err := d.Compute(0)
			if !slices.Equal(sent, part) {
				t.Errorf("%d threads: the %d reported words differ from the %d final ones", threads, len(sent), len(part))
			}
			return err
		})
		for s := range 2 {
			if _, _, err := step([]*Trainer{tr}, []*Batch{makeBatch(n.in, s, 1, 1)}); err != nil || calls < 2 {
				t.Fatalf("%d threads: %d calls: %v", threads, calls, err)
			}
		}
	}
}

// The cost model and the estimate of memory know the iterations, the packed updates and the missing second moments.
// An interruption ends a step with a large matrix.
func TestMuonCost(t *testing.T) {
	const dim = 512
	n := muonNetwork(2, dim)
	plan, matrices := mustPlan(t, n.spec, n.in), float64(10*dim*dim)
	n.spec.Optimizer = makeNode("adamw")
	adam := mustPlan(t, n.spec, n.in)
	c, a := plan.Cost(nil), adam.Cost(nil)
	if c.GatherBytes != matrices*66/64 || a.StateBytes-c.StateBytes != 4*matrices || a.Divided != 0 {
		t.Errorf("cost %+v, with adamw %+v", c, a)
	}
	if cubes := c.Divided / 2.3 / (dim * dim * dim); cubes < 4*10+2*16 || cubes > 4*15+2*26 || c.Indivisible < c.Divided/4 || c.Indivisible > c.Divided/2 {
		t.Errorf("%.0f cubes of multiply-adds, of which %.2f are one piece", cubes, c.Indivisible/c.Divided)
	}
	tr := newTrainer(t, plan, 2, 2)
	tr.DivideUpdates(2, func(d Directions) error {
		if parts := d.Parts(); 4*float64(len(parts[0])+len(parts[1])) != c.GatherBytes || len(parts[0]) > 2*len(parts[1]) || len(parts[1]) > 2*len(parts[0]) {
			t.Errorf("parts of %d and %d words", len(parts[0]), len(parts[1]))
		}
		err := d.Compute(0)
		tr.WatchProgress(func(float64) error { return context.Canceled })
		return errors.Join(err, d.Compute(1))
	})
	if _, _, err := step([]*Trainer{tr}, []*Batch{makeBatch(n.in, 0, 1, 1)}); !errors.Is(err, context.Canceled) {
		t.Errorf("an interrupted step: %v", err)
	}
	took := float64(tr.exec.run.Mem.Arena.Used() + 4*cap(tr.opt.Eng.Scratch(0)))
	if got := plan.Memory(2, 2); got < 0.95*took || got > 1.1*took {
		t.Errorf("estimated %.0f bytes, took %.0f", got, took)
	}
}
