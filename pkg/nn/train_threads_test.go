package nn

import (
	"slices"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// wideNetworks returns networks whose layers are large enough for threads to divide them in each of their ways.
func wideNetworks() map[string]checkedNetwork {
	text := func(length int, model ...[]any) checkedNetwork {
		in := classInput(3, length)
		in.Features[0].Tokens = 7
		return checkedNetwork{classSpec(2, layers(slices.Concat([][]any{l("embedding", "dim", 64)}, model, [][]any{l("dense", "units", 3)})...)), in}
	}
	attend := func(fields ...any) []any {
		return append(l("dot_product_attention", "heads", 4, "kv_heads", 2), fields...)
	}
	qkv, mean := l("dense", "units", 128), l("sequence_pool")
	return map[string]checkedNetwork{
		"causal attention": text(150, qkv, attend("causal", true, "rope_theta", 100.0), l("dropout", "rate", 0.1), mean),
		"dropped weights":  text(150, qkv, attend("dropout", 0.2, "window", 40), l("sequence_pool", "kind", "max")),
		"padded attention": text(90, l("attention", "heads", 1, "padding", 2), mean),
		"lstm":             text(20, l("lstm", "units", 256, "output", "last")),
		"padded recurrent": text(40, l("gru", "units", 48, "bidirectional", true, "padding", 2, "truncate", 7), l("lstm", "units", 32, "padding", 2, "output", "last")),
		"adapter":          text(100, l("dense", "units", 256, "lora_rank", 8, "lora_dropout", 0.1), mean),
		"channels last": {classSpec(2, layers(l("conv2d", "filters", 64, "kernel", 1), l("batch_norm"), l("silu"), l("conv2d", "filters", 64, "groups", 64, "padding", 1),
			l("batch_norm", "affine", false), l("relu"), l("global_avg_pool"), l("dense", "units", 3))), classInput(3, 16, 14, 14)},
		"convolutions": {classSpec(2, layers(l("conv2d", "filters", 32, "padding", 1), l("batch_norm"), l("relu"), l("spatial_dropout", "rate", 0.1),
			l("conv2d", "filters", 64, "padding", 1), l("conv2d", "filters", 128, "stride", 2, "padding", 1), l("batch_norm"), l("global_avg_pool"),
			l("dense", "units", 3))), classInput(3, 3, 12, 12)},
	}
}

// trainDivided takes two steps whose operations are divided for some threads. With count, the parts run backwards on
// one thread, which shows if one writes behind its end, and count gets their number for each operation of the second step.
func trainDivided(t *testing.T, n checkedNetwork, c tensor.Config, count func(parts int), rows ...int) *Trainer {
	eng, steps := newEngineOf(t, c), 0
	if count != nil {
		eng.Serialize(func(n int, part func(int)) {
			if steps == 1 {
				count(n)
			}
			for ; n > 0; n-- {
				part(n - 1)
			}
		})
	}
	tr, err := NewTrainer(eng, mustPlan(t, n.spec, n.in), rows[0]+rows[1], 2)
	if err != nil {
		t.Fatal(err)
	}
	for tr.Init(); steps < 2; steps++ {
		if _, _, err := step([]*Trainer{tr}, []*Batch{makeBatch(n.in, steps, rows...)}); err != nil {
			t.Fatal(err)
		}
	}
	return tr
}

func TestManyThreadsChangeNoBit(t *testing.T) {
	tier.Compute(t)
	settings := []func(*Spec){
		func(*Spec) {},
		func(s *Spec) { s.GradientBits, s.Optimizer = 8, makeNode("muon") },
		func(s *Spec) { s.Mixed, s.GradientBits = true, 4 },
		func(s *Spec) { s.Exact = false },
	}
	for name, n := range tier.SampleKeys(t, tier.CI, 4, wideNetworks()) {
		t.Run(name, func(t *testing.T) {
			for _, set := range settings[:tier.Pick(2, len(settings))] {
				n := n
				set(&n.spec)
				want := trainDivided(t, n, tensor.Config{Threads: 1}, nil, 3, 2)
				for _, threads := range []int{64, 5, 2, 24}[:tier.Pick(2, 4)] {
					sameState(t, want, trainDivided(t, n, tensor.Config{Threads: threads}, nil, 3, 2))
					sameState(t, want, trainDivided(t, n, tensor.Config{Threads: threads}, func(int) {}, 3, 2))
				}
			}
		})
	}
}

// One thread computes several heads of a short record at once. With 64 threads, each task has a single head.
func TestJoinedHeadsChangeNoBit(t *testing.T) {
	for _, length := range []int{1, 12, 17, 33} {
		for _, fields := range [][]any{{"dropout", 0.2}, {"causal", true}} {
			in := classInput(3, length)
			in.Features[0].Tokens = 7
			attend := append(l("dot_product_attention", "heads", 14), fields...)
			n := checkedNetwork{classSpec(2, layers(l("embedding", "dim", 3*14*5), attend, l("sequence_pool"), l("dense", "units", 3))), in}
			sameState(t, trainDivided(t, n, tensor.Config{Threads: 64}, func(int) {}, 5, 4), trainDivided(t, n, tensor.Config{Threads: 1}, nil, 5, 4))
		}
	}
}

func TestJoinedHeadsOfOtherInputsChangeNoBit(t *testing.T) {
	in := classInput(3, 12)
	in.Features[0].Tokens = 3
	embed := l("embedding", "dim", 14*5, "name", "x")
	for _, attention := range [][][]any{
		{embed, l("attention", "heads", 14, "padding", 2)},
		{embed, l("slice", "end", 5, "name", "k"), l("tanh", "name", "v"), l("dot_product_attention", "heads", 14, "dropout", 0.2, "from", from("x", "k", "v"))},
	} {
		n := checkedNetwork{classSpec(2, layers(append(attention, l("sequence_pool"), l("dense", "units", 3))...)), in}
		sameState(t, trainDivided(t, n, tensor.Config{Threads: 64}, func(int) {}, 5, 4), trainDivided(t, n, tensor.Config{Threads: 1}, nil, 5, 4))
	}
}

// The fork-joins of a step and their parts decide how well it uses many cores, and depend on no clock. After a
// change of these numbers, compare the results of `lockstep bench cores`.
func TestForksAndParts(t *testing.T) {
	tier.Compute(t)
	type count struct{ forks, parts int }
	for name, want := range tier.SampleKeys(t, tier.CI, 5, map[string][2]count{ // for 8 and 64 threads
		"causal attention": {{12, 88}, {14, 456}},
		"lstm":             {{90, 584}, {90, 1175}},
		"padded recurrent": {{22, 140}, {22, 266}},
		"adapter":          {{19, 132}, {19, 404}},
		"convolutions":     {{21, 167}, {21, 444}},
	}) {
		var got [2]count
		for i, threads := range []int{8, 64} {
			trainDivided(t, wideNetworks()[name], tensor.Config{ISA: "portable", Threads: threads}, func(parts int) {
				if parts > 1 {
					got[i] = count{got[i].forks + 1, got[i].parts + parts}
				}
			}, 2, 2)
		}
		if got != want {
			t.Errorf("%s: %v, want %v", name, got, want)
		}
	}
}
