package nn

import (
	"crypto/sha256"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/engine/graph"
	"github.com/lockstep-ml/lockstep/internal/testing/alloctest"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

func hugeChannels() []int { return []int{5, 100, 255} }

// outlierPlan returns a language model in mixed precision whose layer 2 reads a few huge channels with small weights.
func outlierPlan(t *testing.T, rest [][]any, change func(*Spec)) *Plan {
	const width = 256
	spec := classSpec(2, layers(append([][]any{l("embedding", "dim", width), l("rms_norm")}, rest...)...))
	spec.Mixed, spec.OutlierChannels = true, true
	spec.Optimizer = makeNode("sgd", "lr", 1e-5, "ema", 0.5)
	if change != nil {
		change(&spec)
	}
	plan := mustPlan(t, spec, inputOf(Value{Shape: []int{4}, Tokens: 64}, Target{Kind: TargetClass, Classes: 64, Shape: []int{4}}))

	start := newTrainer(t, plan, 1, 1).ParamTensors()[:len(plan.Tensors())]
	gains, weights := start[1].F32, start[2].F32
	for _, channel := range hugeChannels() {
		gains[channel] = 600
		for at := channel; at < len(weights); at += width {
			weights[at] /= 600
		}
	}
	return succeeded(plan.StartFrom(start))(t)
}

func succeeded[T any](value T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return value
	}
}

func eachOutlierNetwork(t *testing.T, test func(t *testing.T, rest [][]any)) {
	for name, rest := range map[string][][]any{
		"head":      {l("dense", "units", 64, "lr_factor", 0.0)},
		"lora":      {l("dense", "units", 128, "lora_rank", 2), l("silu"), l("dense", "units", 64)},
		"trained":   {l("dense", "units", 128), l("silu"), l("dense", "units", 64)},
		"attention": {l("attention", "heads", 2), l("dense", "units", 64)},
	} {
		t.Run(name, func(t *testing.T) { test(t, rest) })
	}
}

func relativeDistance(got, want []float32) float64 {
	var distance, norm float64
	for i, x := range want {
		distance = math.Hypot(distance, float64(got[i]-x))
		norm = math.Hypot(norm, float64(x))
	}
	return distance / norm
}

func TestOutlierChannelsKeepTheGradientAccurate(t *testing.T) {
	eachOutlierNetwork(t, func(t *testing.T, rest [][]any) {
		gradient := func(change func(*Spec)) []float32 {
			plan := outlierPlan(t, rest, change)
			return succeeded(newTrainer(t, plan, 8, 2).Inspect(makeBatch(plan.Input(), 0, 3, 2)))(t).Gradients[0].F32
		}
		want := gradient(func(s *Spec) { s.Mixed = false })
		with := relativeDistance(gradient(nil), want)
		without := relativeDistance(gradient(func(s *Spec) { s.OutlierChannels = false }), want)
		if !(with < 0.04 && without > 0.15) {
			t.Errorf("the gradient of the embedding has the error %.3f, and %.3f without outlier channels", with, without)
		}
	})
}

// The tensors decide, so a model predicts alike with a job of any edition.
func TestAModelKeepsItsOutlierChannels(t *testing.T) {
	eachOutlierNetwork(t, func(t *testing.T, rest [][]any) {
		plan := outlierPlan(t, rest, nil)
		tensors := newTrainer(t, plan, 8, 2).ParamTensors()
		weights := tensors[:len(tensors)-1]
		predict := func(plan *Plan, tensors []Tensor) []float32 {
			e := succeeded(NewExecutor(newEngine(t), succeeded(NewParameters(plan, tensors))(t), 5, 1))(t)
			return succeeded(e.Predict(makeBatch(plan.Input(), 0, 5), 5))(t)
		}

		want := predict(succeeded(plan.WithInt8(false))(t), tensors)
		quantized := succeeded(plan.AllInt8())(t)
		with, without := predict(quantized, tensors), predict(quantized, weights)
		if a, b := relativeDistance(with, want), relativeDistance(without, want); !(a < 0.03 && b > 0.3) {
			t.Errorf("the logits have the error %.3f, and %.3f without outlier channels", a, b)
		}

		old := succeeded(outlierPlan(t, rest, func(s *Spec) { s.OutlierChannels = false }).AllInt8())(t)
		if !slices.Equal(predict(old, tensors), with) || !slices.Equal(predict(old, weights), without) {
			t.Error("Spec.OutlierChannels changes the predictions of a model")
		}
	})
}

func TestWeightsMoveBetweenEditions(t *testing.T) {
	rest := [][]any{l("dense", "units", 128), l("silu"), l("dense", "units", 64)}
	with, without := outlierPlan(t, rest, nil), outlierPlan(t, rest, func(s *Spec) { s.OutlierChannels = false })
	for _, plans := range [][2]*Plan{{with, without}, {without, with}, {with, with}} {
		tensors := newTrainer(t, plans[0], 8, 2).ParamTensors()
		tensors[0].F32[0] = 0.125

		started := newTrainer(t, succeeded(plans[1].StartFrom(tensors))(t), 8, 2)
		loaded := newTrainer(t, plans[1], 8, 2)
		if err := loaded.SetParams(tensors); err != nil {
			t.Fatal(err)
		}

		for _, trainer := range []*Trainer{started, loaded} {
			got := trainer.ParamTensors()
			if last := got[len(got)-1].Name; got[0].F32[0] != 0.125 || (last == graph.OutlierTensor) != (plans[1] == with) {
				t.Errorf("the first weight is %g, and the last tensor %s", got[0].F32[0], last)
			}
		}
	}
}

// The digests are those of edition 10, and never change.
func TestOutlierChannelsHaveOneResult(t *testing.T) {
	tier.From(t, tier.CI)
	digests := map[string]string{"head": "0627ffe7dffe", "lora": "aee06905506a", "trained": "d695576deddd", "attention": "111564f05495"}
	eachOutlierNetwork(t, func(t *testing.T, rest [][]any) {
		for i, isa := range tensor.ISAs() {
			plan := outlierPlan(t, rest, nil)
			one := succeeded(NewTrainer(newEngineOf(t, tensor.Config{ISA: isa, Threads: 2 + i}), plan, 8, 2))(t)
			one.Init()
			trainRanks(t, 0, 2, one)

			h := sha256.New()
			for _, p := range one.ParamTensors() {
				fmt.Fprint(h, p.F32)
			}
			_, name, _ := strings.Cut(t.Name(), "/")
			if got := fmt.Sprintf("%.6x", h.Sum(nil)); got != digests[name] {
				t.Errorf("%s gives %s, want %s", isa, got, digests[name])
			}
		}
	})
}

func TestAStateBringsItsOutlierChannels(t *testing.T) {
	eachOutlierNetwork(t, func(t *testing.T, rest [][]any) {
		plan := outlierPlan(t, rest, nil)
		one, a, b := newTrainer(t, plan, 8, 2), newTrainer(t, plan, 4, 1), newTrainer(t, plan, 4, 1)
		trainRanks(t, 0, 2, one)
		trainRanks(t, 0, 1, a, b)

		a.ForgetStart() // so the next trainers choose other channels
		for _, state := range [][]Tensor{a.Checkpoint(), a.State()} {
			resumed := newTrainer(t, plan, 8, 2)
			if slices.Equal(resumed.outliers[2], a.outliers[2]) {
				t.Fatal("random weights have the same channels")
			}
			if err := resumed.SetState(state); err != nil {
				t.Fatal(err)
			}
			trainRanks(t, 1, 2, resumed)
			sameState(t, one, resumed)

			resumed.Init()
			fresh := newTrainer(t, plan, 8, 2)
			trainRanks(t, 0, 1, resumed)
			trainRanks(t, 0, 1, fresh)
			sameState(t, fresh, resumed)
		}
	})
}

func TestAGradientWithOutlierChannelsAllocatesNothing(t *testing.T) {
	eachOutlierNetwork(t, func(t *testing.T, rest [][]any) {
		plan := outlierPlan(t, rest, nil)
		tr, b := newTrainer(t, plan, 8, 2), makeBatch(plan.Input(), 1, 3, 2)
		trainRanks(t, 0, 1, tr)
		var err error
		if n := alloctest.PerRun(3, func() { err = tr.Gradient(b, nil) }); n > 0 || err != nil {
			t.Errorf("%v allocations, error %v", n, err)
		}
	})
}

func TestDamagedOutlierChannelsAreRefused(t *testing.T) {
	plan := outlierPlan(t, [][]any{l("dense", "units", 64, "lr_factor", 0.0)}, nil)
	tr := newTrainer(t, plan, 8, 2)
	for _, last := range []float32{-1, 5, 254.5, 256, float32(math.NaN()), float32(math.Inf(1))} {
		damaged := func(all []Tensor) []Tensor {
			all[slices.IndexFunc(all, func(t Tensor) bool { return t.Name == graph.OutlierTensor })].F32[15] = last
			return all
		}
		_, opening := NewParameters(plan, damaged(tr.ParamTensors()))
		for _, err := range []error{opening, tr.SetParams(damaged(tr.ParamTensors())), tr.SetState(damaged(tr.Checkpoint()))} {
			if err == nil || !strings.Contains(err.Error(), "is damaged") {
				t.Errorf("channel %v gives the error %v", last, err)
			}
		}
	}
}
