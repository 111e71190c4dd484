package nn

import (
	"fmt"
	"slices"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/engine/exec"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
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

// Texts of different lengths share each pass, in which some read a prompt and others a single token. Their outputs are
// those of a pass over each whole text, with and without the adapters.
func TestJoinedTextsChangeNoBit(t *testing.T) {
	const length, tokens = 48, 11
	spec := classSpec(1, layers(l("embedding", "dim", 8, "lr_factor", 0.0), l("dense", "units", 80, "lora_rank", 2),
		l("dot_product_attention", "heads", 6, "kv_heads", 2, "causal", true, "rope_theta", 50), l("dense", "units", 40, "lora_rank", 2),
		l("dot_product_attention", "heads", 3, "kv_heads", 1, "causal", true, "window", 9), l("dense", "units", tokens, "lora_rank", 2)))
	tuned := initialParameters(t, mustPlan(t, spec, languageInput(length, tokens, true)))
	for _, w := range tuned.Tensors() {
		for i := range w.F32 {
			w.F32[i] += float32(i%5-2) / 16
		}
	}
	start := tuned.WithoutLoRA()
	if start == nil {
		t.Fatal("the model trains more than its adapters")
	}

	for _, isa := range tensor.ISAs() {
		eng := newEngineOf(t, tensor.Config{ISA: isa, Threads: 3})
		for name, params := range map[string]*Parameters{"tuned": tuned, "start": start} {
			t.Run(fmt.Sprint(isa, " ", name), func(t *testing.T) { checkJoinedTexts(t, eng, params, length, tokens) })
		}
	}
}

// checkJoinedTexts extends three texts together, by one, two and three tokens per pass.
func checkJoinedTexts(t *testing.T, eng *tensor.Engine, params *Parameters, length, tokens int) {
	e, err := NewExecutor(eng, params, 1, 1)
	if err != nil {
		t.Fatal(err)
	}
	b, err := newBatchDecoder(eng, params, []Prompt{{Tokens: []int32{0}, Limit: length}})
	if err != nil {
		t.Fatal(err)
	}

	var texts [3][]int32
	var wants [3][]float32
	parts := make([]exec.Part, len(texts))
	for i := range texts {
		for j := range length {
			texts[i] = append(texts[i], int32((i+j*j/3)%tokens))
		}
		whole, err := e.Predict(&Batch{Inputs: []Column{{I32: texts[i], Offsets: []int{0, length}}}}, 1)
		if err != nil {
			t.Fatal(err)
		}
		wants[i] = slices.Clone(whole)
		parts[i] = exec.Part{Cache: b.prefix.Resized(length), Last: true}
	}

	// A text leaves the batch when it is complete, which happens to the last one first.
	for len(parts) > 0 {
		for i, part := range parts {
			parts[i].Tokens = texts[i][part.Cache.Length:][:i+1]
		}
		b.exec.ExtendAll(parts)
		for i, part := range parts {
			if want := wants[i][(part.Cache.Length-1)*tokens:][:tokens]; !slices.Equal(part.Output, want) {
				t.Fatalf("text %d, token %d: output %v, want %v", i, part.Cache.Length, part.Output, want)
			}
		}
		parts = slices.DeleteFunc(parts, func(p exec.Part) bool { return p.Cache.Length == length })
	}
}
