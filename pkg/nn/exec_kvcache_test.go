package nn

import (
	"slices"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/engine/exec"
)

// With a cache, in buffers that other layers have used, every token has the output of a pass over the
// whole text. The texts cross the limits of prefillChunk, queryBlock and the blocks of Gemm.
func TestKVCacheChangesNoBit(t *testing.T) {
	const length, tokens = 1100, 11
	spec := classSpec(1, layers(l("embedding", "dim", 8), l("positions", "size", length, "name", "x"),
		l("rms_norm"), l("dense", "units", 18, "lora_rank", 2), l("slice", "axis", -1, "start", 2),
		l("reshape", "shape", []any{0, -1, 4}), l("rms_norm"), l("reshape", "shape", []any{0, -1}),
		l("dot_product_attention", "heads", 2, "kv_heads", 1, "causal", true, "rope_theta", 50, "name", "fused"),
		l("add", "from", from("x", "fused"), "name", "y"), l("layer_norm", "name", "norm"),
		l("dot_product_attention", "heads", 2, "causal", true, "from", from("norm", "y", "x"), "name", "apart"),
		l("dense", "units", 24), l("dot_product_attention", "heads", 2, "causal", true, "window", 50, "rope_theta", 50), l("rms_norm", "zero_centered", true),
		l("dense", "units", 24), l("dot_product_attention", "causal", true, "window", 1, "name", "itself"),
		l("add", "from", from("y", "apart", "itself")), l("gelu"), l("dense", "units", tokens)))
	params, eng := initialParameters(t, mustPlan(t, spec, languageInput(length, tokens, true))), newEngine(t)
	text := make([]int32, length)
	for i := range text {
		text[i] = int32(i * i / 3 % tokens)
	}
	e, err := NewExecutor(eng, params, 1, 1)
	if err != nil {
		t.Fatal(err)
	}
	whole, err := e.Predict(&Batch{Inputs: []Column{{I32: text, Offsets: []int{0, length}}}}, 1)
	if err != nil {
		t.Fatal(err)
	}
	whole = slices.Clone(whole)
	for _, prompt := range []int{1, exec.PrefillChunk, 2*exec.PrefillChunk + 3, length - 2} {
		end := min(prompt+70, length)
		d, err := NewDecoder(params, Choice{}, text[:prompt], end-prompt+1)
		if err != nil {
			t.Fatal(err)
		}
		d.exec.run.Eng = eng
		for n := prompt; n <= end; n++ {
			poison(d.exec)
			got, err := d.exec.Extend(d.cache, text[d.cache.Length:n])
			if want := whole[(n-1)*tokens:][:tokens]; err != nil || !slices.Equal(got, want) {
				t.Fatalf("prompt of %d, token %d: output %v, want %v; error %v", prompt, n, got, want, err)
			}
		}
		if _, err := d.exec.Extend(d.cache, text[:1]); err == nil {
			t.Errorf("prompt of %d: a full cache took another token", prompt)
		}
	}
}
