package nn

import (
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/engine/layer"
	"github.com/lockstep-ml/lockstep/internal/testing/alloctest"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// hiddenKeys returns layers whose last, "hidden", is a mask (1, 1, keys). It is -inf where the first
// feature of the input is not above a limit.
func hiddenKeys(keys int, limit float64) [][]any {
	return [][]any{l("slice", "from", from("input"), "axis", 1, "end", 1), l("slice", "end", keys), l("greater", "value", limit), l("log"),
		l("reshape", "shape", []any{1, 1, keys}, "name", "hidden")}
}

// maskNetworks returns networks with masks of every shape, and with cross-attention. Some queries see no key.
func maskNetworks() map[string]checkedNetwork {
	const long = layer.QueryBlock + 18
	network := func(steps int, parts ...[][]any) checkedNetwork {
		return checkedNetwork{classSpec(2, layers(append(slices.Concat(parts...), l("sequence_pool"), l("dense", "units", 3))...)), classInput(3, steps, 2)}
	}
	// trained returns the layers of a mask "mask" that has a gradient. They read a sequence of n positions.
	trained := func(source string, n int, shape ...any) [][]any {
		return [][]any{l("dense", "units", shape[0].(int)*shape[1].(int)*shape[2].(int)/n, "from", from(source)), l("reshape", "shape", shape, "name", "bias"),
			l("add", "from", from("bias", "hidden"), "broadcast", true, "name", "mask")}
	}
	attend := func(fields ...any) [][]any {
		return [][]any{append(l("dot_product_attention", "mask", true), fields...)}
	}
	packed := func(units int) [][]any { return [][]any{l("dense", "units", units, "name", "x")} }
	memory := func(keys int) [][]any {
		return [][]any{l("slice", "from", from("input"), "end", keys), l("dense", "units", 4, "name", "k"), l("tanh", "name", "v")}
	}
	return map[string]checkedNetwork{
		"mask of keys": network(5, packed(12), hiddenKeys(5, 0), attend("heads", 2, "causal", true, "dropout", 0.3, "from", from("x", "hidden"))),
		"mask of all heads": network(long, packed(8), hiddenKeys(long, 0.5), trained("x", long, 1, long, long),
			attend("heads", 4, "kv_heads", 2, "causal", true, "window", 3, "from", from("x", "mask"))),
		"mask of each head": network(long, packed(8), memory(3), hiddenKeys(3, 0), trained("x", long, 4, long, 3),
			attend("heads", 4, "kv_heads", 2, "from", from("x", "k", "v", "mask"))),
		"mask of all queries": network(long, packed(4), [][]any{l("slice", "end", 3, "name", "q")}, memory(long), hiddenKeys(long, 0), trained("k", long, 2, 1, long),
			attend("heads", 2, "dropout", 0.3, "from", from("q", "k", "v", "mask"))),
		"cross-attention": network(7, packed(4), memory(2), [][]any{l("dot_product_attention", "heads", 2, "dropout", 0.3, "from", from("x", "k", "v"))}),
	}
}

// The heads of a record add to one gradient of the mask, in an order that threads do not change.
func TestMaskGradientIgnoresThreads(t *testing.T) {
	n := maskNetworks()["mask of all heads"]
	var trainers []*Trainer
	for _, threads := range []int{1, 5} {
		tr, err := NewTrainer(newEngineOf(t, tensor.Config{Threads: threads}), mustPlan(t, n.spec, n.in), 64, 2)
		if err != nil {
			t.Fatal(err)
		}
		tr.Init()
		if _, _, err := step([]*Trainer{tr}, []*Batch{makeBatch(n.in, 0, 32, 31)}); err != nil {
			t.Fatal(err)
		}
		trainers = append(trainers, tr)
	}
	sameState(t, trainers[0], trainers[1])
}

func TestMasksAndRawLossesDoNotAllocate(t *testing.T) {
	for _, all := range []map[string]checkedNetwork{maskNetworks(), rawNetworks()} {
		for name, n := range all {
			tr, b := newTrainer(t, mustPlan(t, n.spec, n.in), 4, 2), makeBatch(n.in, 0, 2, 2)
			probe(t, tr, b)
			if allocs := alloctest.PerRun(1, func() { _ = tr.Gradient(b, nil) }); allocs > 0 {
				t.Errorf("%s: a step allocates %v times", name, allocs)
			}
		}
	}
}

func TestMistakesInMasks(t *testing.T) {
	short := l("slice", "end", 2, "name", "short")
	for want, model := range map[string][][]any{
		"from: [queries, keys, values, mask]":                                          {l("dot_product_attention", "mask", true)},
		"the mask has shape (4, 6), but this layer needs (2 heads, 4 queries, 4 keys)": {l("dot_product_attention", "mask", true, "heads", 2, "from", from("input", "input"))},
		"the mask has shape (3, 2, 4)":                                                 {l("reshape", "shape", []any{3, 2, 4}, "name", "m"), l("dot_product_attention", "mask", true, "from", from("input", "m"))},
		"4 queries and 2 keys":                                                         {short, l("dot_product_attention", "causal", true, "from", from("input", "short", "short"))},
		"the values have 4 positions, but the keys have 2":                             {short, l("dot_product_attention", "from", from("input", "short", "input"))},
	} {
		_, err := NewPlan(classSpec(1, layers(append(model, l("sequence_pool"), l("dense", "units", 3))...)), classInput(3, 4, 6))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	several := Input{Features: []Feature{{Name: "ids", Value: Value{Shape: []int{4}, Tokens: 5}}, {Name: "x", Value: Value{Shape: []int{4, 2}}}}, Targets: classInput(3, 1).Targets}
	padded := layers(l("embedding", "dim", 2, "from", from("ids"), "name", "e"), l("add", "from", from("e", "x")), l("gru", "units", 3, "padding", 0, "output", "last"))
	if _, err := NewPlan(classSpec(1, padded), several); err == nil || !strings.Contains(err.Error(), "needs tokens as the only input") {
		t.Errorf("padding with several inputs: %v", err)
	}
	text := layers(l("embedding", "dim", 3, "name", "x"), l("dot_product_attention", "mask", true, "from", from("x", "x")), l("sequence_pool"))
	if _, err := NewPlan(classSpec(1, text), named(paddedInput(9), true)); err == nil || !strings.Contains(err.Error(), "mask cannot have a variable length") {
		t.Errorf("variable length: %v", err)
	}
}
