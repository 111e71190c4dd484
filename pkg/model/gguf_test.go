package model

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/testing/randommodel"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/internal/tokenizer"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// ggufCase is a tiny random model. config has the fields that differ from those of tinyDecoder.
type ggufCase struct{ family, tokenizer, config, matrices string }

const gemma4Layers = randommodel.Gemma4Layers

func ggufCases() map[string]ggufCase {
	const llama3 = `"rope_scaling": {"rope_type": "llama3", "factor": 8, "original_max_position_embeddings": 32}, "tie_word_embeddings": false`
	const shared = gemma4Layers + `"num_kv_shared_layers": 2, "use_double_wide_mlp": true, "final_logit_softcapping": 5, "hidden_size_per_layer_input": 32, "vocab_size_per_layer_input": 896`
	return map[string]ggufCase{
		"qwen3.5":        {"qwen3_5_text", "qwen3.5", `"num_hidden_layers": 4`, "f16"},
		"qwen3.5-q8_0":   {"qwen3_5_text", "qwen3.5", `"num_hidden_layers": 4, "full_attention_interval": 2, "partial_rotary_factor": 0.5, "tie_word_embeddings": false`, "q8_0"},
		"gemma4-e":       {"gemma4_text", "gemma4", shared + `, "sliding_window": 5`, "f16"},
		"gemma4-q8_0":    {"gemma4_text", "gemma4", shared, "q8_0"},
		"gemma4":         {"gemma4_text", "gemma4", gemma4Layers + `"hidden_size_per_layer_input": 0, "attention_k_eq_v": true, "num_global_key_value_heads": 1`, "f16"},
		"gemma4-unified": {"gemma4_unified_text", "gemma4", gemma4Layers + `"final_logit_softcapping": 30, "rope_parameters": {"sliding_attention": {"rope_theta": 50}, "full_attention": {"rope_theta": 900}}`, "f16"},
		"smollm2":        {"llama", "smollm", ``, "f16"},
		"llama3":         {"llama", "llama3", llama3, "f16"},
		"q8_0":           {"llama", "llama3", llama3, "q8_0"},
		"tinyllama":      {"llama", "llama2", `"attention_bias": true, "mlp_bias": true, "head_dim": 16`, "f16"},
		"mistral":        {"mistral", "tekken", `"sliding_window": 200`, "f16"},
		"qwen2":          {"qwen2", "qwen2", ``, "f16"},
		"qwen3":          {"qwen3", "qwen2", ``, "f16"},
		"smollm3":        {"smollm3", "llama3", `"num_hidden_layers": 4`, "f16"},
		"gemma3":         {"gemma3_text", "gemma", `"num_hidden_layers": 6, "sliding_window": 5, "query_pre_attn_scalar": 32, "rope_scaling": {"rope_type": "linear", "factor": 8}`, "f16"},
		"gemma3-wide":    {"gemma3_text", "gemma", `"num_hidden_layers": 6, "sliding_window": 128, "query_pre_attn_scalar": 32, "rope_scaling": {"rope_type": "linear", "factor": 8}`, "f16"},
		"phi4":           {"phi3", "llama3", `"partial_rotary_factor": 0.25, "original_max_position_embeddings": 200, "max_position_embeddings": 6400, "rope_scaling": {"type": "longrope", "short_factor": [1, 2, 3, 4], "long_factor": [5, 6, 7, 8]}`, "f16"},
		"phi4-mini":      {"phi3", "o200k", ``, "f16"},
		"gpt2":           {"gpt2", "gpt2", ``, "f16"},
	}
}

// tinyTokenizer returns one of those of internal/tokenizer, without the added tokens that test its options.
func tinyTokenizer(t *testing.T, name string) fstest.MapFS {
	file := map[string]string{"gemma": "llama2", "gemma4": "llama2", "o200k": "tekken", "qwen3.5": "qwen2"}[name]
	if file == "" {
		file = name
	}
	packed := valueOf(os.ReadFile("../../internal/tokenizer/testdata/tiny/" + file + ".json.gz"))(t)
	text := string(valueOf(io.ReadAll(valueOf(gzip.NewReader(bytes.NewReader(packed)))(t)))(t))
	if name == "o200k" { // its words end with contractions, and its numbers have three digits
		const contraction = `(?i:'s|'t|'re|'ve|'m|'ll|'d)?|`
		text = strings.NewReplacer(`{M}]+|`, `{M}]+`+contraction, `{M}]*|\\p{N}|`, `{M}]*`+contraction+`\\p{N}{1,3}|`).Replace(text)
	}
	if name == "qwen3.5" { // its words have combining marks
		text = strings.NewReplacer(`?\\p{L}+`, `?[\\p{L}\\p{M}]+`, `[^\\s\\p{L}`, `[^\\s\\p{L}\\p{M}`).Replace(text)
	}
	if name == "gemma4" {
		text = gemma4Tokens(text)
	}
	var spec map[string]any
	noError(t, json.Unmarshal([]byte(text), &spec))
	spec["added_tokens"] = spec["added_tokens"].([]any)[:8]
	spec["model"].(map[string]any)["ignore_merges"] = name == "llama3" || name == "tekken"
	start := "{{ bos_token or '' }}"
	switch name {
	case "qwen3.5": // a token joins x and the first byte of a mark
		bpe := spec["model"].(map[string]any)
		bpe["vocab"].(map[string]any)["xÌ"], bpe["merges"], start = 600, append(bpe["merges"].([]any), []string{"x", "Ì"}), ""
	case "gemma", "gemma4":
		spec["normalizer"] = map[string]any{"type": "Replace", "pattern": map[string]any{"String": " "}, "content": "▁"}
	case "llama2", "smollm", "qwen2", "gpt2": // TinyLlama's template has no start token, although its tokenizer adds one
		start = ""
	}
	settings := map[string]string{"bos_token": "<s>", "eos_token": "</s>", "unk_token": "<unk>", "chat_template": start +
		"{% for m in messages %}{{ '<|im_start|>' + m.role + '\\n' + m.content + '<|im_end|>\\n' }}{% endfor %}{% if add_generation_prompt %}{{ '<|im_start|>assistant\\n' }}{% endif %}"}
	if name == "gemma4" {
		settings["bos_token"], settings["chat_template"] = "<bos>", gemma4Tokens(settings["chat_template"])
	}
	return fstest.MapFS{"tokenizer.json": {Data: valueOf(json.Marshal(spec))(t)}, "tokenizer_config.json": {Data: valueOf(json.Marshal(settings))(t)}}
}

// gemma4Tokens gives a text the marks of Gemma 4, which Ollama uses whatever the template says.
func gemma4Tokens(text string) string {
	return strings.NewReplacer("<s>", "<bos>", "<|im_start|>assistant", "<|turn>model", "<|im_start|>", "<|turn>", "<|im_end|>", "<turn|>", "m.role", "(m.role if m.role != 'assistant' else 'model')").Replace(text)
}

// tinyFolder writes a pretrained model with random weights, of which the family ignores some.
func tinyFolder(t *testing.T, dir string, c ggufCase, random *rand.Rand) {
	config, tensors, err := randommodel.Tiny(c.family, c.config, random)
	noError(t, err)
	var weights bytes.Buffer
	noError(t, safetensors.Write(&weights, tensors, nil))
	files := tinyTokenizer(t, c.tokenizer)
	files["config.json"], files["model.safetensors"] = &fstest.MapFile{Data: valueOf(json.Marshal(config))(t)}, &fstest.MapFile{Data: weights.Bytes()}
	noError(t, os.CopyFS(dir, files))
}

const ggufSystem = "Don't be \"long\".\nCafé"

// tinyDecoder returns a chat model with random LoRA adapters.
func tinyDecoder(t *testing.T, c ggufCase) *Model {
	root, random := t.TempDir(), rand.New(rand.NewPCG(1, 2))
	tinyFolder(t, filepath.Join(root, "base"), c, random)
	chat := fmt.Sprintf(`{"messages": [{"role": "system", "content": %q}, {"role": "user", "content": "Hi"}, {"role": "assistant", "content": "No"}]}`+"\n", ggufSystem)
	noError(t, os.WriteFile(filepath.Join(root, "t.jsonl"), []byte(strings.Repeat(chat, 4)), 0o644))
	spec := valueOf(job.Decode("job.yaml", []byte("name: tuned\ndata: {format: language, train: t.jsonl}\nmodel: {pretrained: base, mode: lora, rank: 2, alpha: 3}\n"), nil))(t)
	j := valueOf(prepare.New(t.Context(), spec, root))(t)
	parts := Parts{Name: "tuned", Job: j.Spec, Data: j.Train.Manifest, Plan: j.Inference}
	start := valueOf(New(parts, Options{Threads: 1}))(t)
	defer start.Close()
	for _, w := range start.pool.params.Tensors() {
		if strings.Contains(w.Name, "lora_") {
			w.F32 = randommodel.Values(random, len(w.F32), 0.4)
		}
		parts.Weights = append(parts.Weights, w)
	}
	m := valueOf(New(parts, Options{Threads: 1}))(t)
	t.Cleanup(func() { m.Close() })
	return m
}

// ggufResults is what testdata/gguf.py has recorded for a file.
type ggufResults struct {
	SHA256 string
	// Texts and Chat are llama.cpp's ids of ggufTexts, and of the prompt for the first. Top has log probabilities of the next token.
	Texts [][]int32
	Chat  []int32
	Top   map[int]float64
	// Ollama has its ids of the texts, the length of that prompt, and the largest log probability.
	Ollama struct {
		Texts [][]int32
		Chat  int
		Top   float64
	}
}

// markedText has combining marks, at which Ollama splits the words of Qwen3.5, as the note says.
const markedText = "x\u0301y हिन्दी"

func ggufTexts(c ggufCase) []string {
	texts := []string{"Where's my card? I'LL pay 1234567.", "  two  spaces \n\n\tand a tab ", "Café 中文 😀 a/b\r\n", "<|im_end|> the<|im_start|>the <|im", "topUp x=-1.5e3;\n\n\n- it"}
	switch c.tokenizer {
	case "qwen3.5":
		texts = append(texts, markedText)
	case "gemma4":
		texts[3] = gemma4Tokens(texts[3])
	}
	return texts
}

// The files equal those that llama.cpp and Ollama have run, and these gave the tokens and the probabilities of the model.
// To record them again, run the test with LOCKSTEP_TIER=ci and -exports DIR, and then testdata/gguf.py DIR.
func TestGGUF(t *testing.T) {
	tier.Compute(t)
	var recorded map[string]ggufResults
	noError(t, json.Unmarshal(valueOf(os.ReadFile("testdata/gguf.json"))(t), &recorded))
	for name, c := range tier.SampleKeys(t, tier.CI, 5, ggufCases()) {
		t.Run(name, func(t *testing.T) {
			m, got := tinyDecoder(t, c), recorded[name]
			g := valueOf(m.GGUF(GGUFOptions{Type: c.matrices}))(t)
			var file bytes.Buffer
			noError(t, g.Write(&file))
			if *exportsDir != "" {
				noError(t, os.CopyFS(filepath.Join(*exportsDir, name), fstest.MapFS{"m.gguf": {Data: file.Bytes()},
					"Modelfile": {Data: []byte(g.Modelfile("./m.gguf"))}, "texts.json": {Data: valueOf(json.Marshal(ggufTexts(c)))(t)}}))
			}
			if sum := fmt.Sprintf("%x", sha256.Sum256(file.Bytes())); sum != got.SHA256 {
				t.Fatalf("the file has the hash %s, but llama.cpp has run %s", sum, got.SHA256)
			}
			if want := map[string]string{"mistral": "window of 200", "qwen2": "NFC", "qwen3": "NFC", "qwen3_5_text": "Hindi", "gemma4_text": "Ollama 0.24", "gemma4_unified_text": "--think=false",
				"gemma3_text": "Ollama 0.24"}[c.family]; !strings.Contains(strings.Join(g.Notes, ""), want) || want == "" && g.Notes != nil {
				t.Errorf("notes: %q, want %q", g.Notes, want)
			}
			got.compare(t, m, c)
		})
	}
}

func (got ggufResults) compare(t *testing.T, m *Model, c ggufCase) {
	p, tolerance := valueOf(m.prompter())(t), map[string]float64{"f16": 0.02, "q8_0": 0.2}[c.matrices]
	for i, text := range ggufTexts(c) {
		want := p.Tokenizer().Encode(text, tokenizer.Options{NoSpecialTokens: true}).IDs
		if !slices.Equal(got.Texts[i], want) || slices.Equal(got.Ollama.Texts[i], want) == (text == markedText) {
			t.Errorf("%q: llama.cpp has %v, Ollama %v; want %v", text, got.Texts[i], got.Ollama.Texts[i], want)
		}
	}
	prompt := valueOf(p.Conversation([]Message{{Role: "system", Content: ggufSystem}, {Role: "user", Content: ggufTexts(c)[0]}}))(t)
	if !slices.Equal(got.Chat, prompt) || got.Ollama.Chat != len(prompt) {
		t.Errorf("the prompt: llama.cpp has %v, Ollama %d tokens; want the %d of %v", got.Chat, got.Ollama.Chat, len(prompt), prompt)
	}
	var logits []float64
	noError(t, m.pool.run(1, 1, func(exec *nn.Executor) error {
		y, err := exec.Predict(&nn.Batch{Inputs: []nn.Column{{I32: prompt, Offsets: []int{0, len(prompt)}}}}, 1)
		logits = m.heads[0].decoder.Values(y)
		return err
	}))
	logits, sum := logits[len(logits)-896:], 0.0
	for _, x := range logits {
		sum += math.Exp(x)
	}
	worst := math.Abs(got.Ollama.Top - slices.Max(logits) + math.Log(sum))
	t.Logf("Ollama's log probability is off by %.4f", worst)
	if m.Job().Pretrained[0].Config["sliding_window"] == 5.0 { // Ollama differs beyond the window, as the note says
		worst = 0
	}
	for id, logProbability := range got.Top {
		worst = max(worst, math.Abs(logProbability-logits[id]+math.Log(sum)))
	}
	if t.Logf("all by %.4f", worst); len(got.Top) != 10 || !(worst <= tolerance) {
		t.Errorf("log probabilities are off by %v: %v, and %v in Ollama", worst, got.Top, got.Ollama.Top)
	}
}

// The weights of a file can stay in it.
func TestGGUFFromAFile(t *testing.T) {
	m, path := tinyDecoder(t, ggufCases()["llama3"]), filepath.Join(t.TempDir(), "m.safetensors")
	var saved, want, got bytes.Buffer
	noError(t, m.WriteSafetensors(&saved))
	noError(t, os.WriteFile(path, saved.Bytes(), 0o644))
	parts := m.parts
	parts.Weights = valueOf(ReadFileFor(path, Int8))(t).Weights
	noError(t, valueOf(m.GGUF(GGUFOptions{}))(t).Write(&want))
	noError(t, valueOf(NewGGUF(parts, GGUFOptions{}))(t).Write(&got))
	if !bytes.Equal(got.Bytes(), want.Bytes()) || !slices.ContainsFunc(parts.Weights, func(w nn.Tensor) bool { return w.Stream != nil }) {
		t.Error("the files differ, or no matrix was streamed")
	}
}

func TestExportOfAFolderSaysThatOllamaNeedsGGUF(t *testing.T) {
	note, err := CheckHuggingFace(tinyDecoder(t, ggufCases()["tinyllama"]).parts, HuggingFaceOptions{})
	if err != nil || !strings.Contains(note, "Ollama converts this folder so that it tokenizes texts differently") {
		t.Errorf("%q, %v", note, err)
	}
}

func TestGGUFRefuses(t *testing.T) {
	tier.Compute(t)
	for want, c := range tier.SampleKeys(t, tier.CI, 5, map[string]ggufCase{
		"model's rope_scaling":        {"qwen3_5_text", "qwen3.5", `"num_hidden_layers": 4, "rope_scaling": {"rope_type": "yarn", "factor": 2}`, ""},
		"fixed interval":              {"qwen3_5_text", "qwen3.5", `"layer_types": ["full_attention", "linear_attention"]`, ""},
		"one full attention layer":    {"qwen3_5_text", "qwen3.5", ``, ""},
		"linear_key_head_dim":         {"qwen3_5_text", "qwen3.5", `"num_hidden_layers": 4, "linear_num_key_heads": 1, "linear_key_head_dim": 64`, ""},
		"num_kv_shared_layers":        {"gemma4_unified_text", "gemma4", gemma4Layers + `"num_kv_shared_layers": 1`, ""},
		"linear attention in between": {"qwen3_5_text", "qwen3.5", `"num_hidden_layers": 4, "layer_types": ["linear_attention", "full_attention", "full_attention", "linear_attention"]`, ""},
		"model's rope_theta is 0":     {"qwen3_5_text", "qwen3.5", `"num_hidden_layers": 4, "rope_theta": 0`, ""},
		"rope_theta is 0":             {"gemma4_unified_text", "gemma4", gemma4Layers + `"rope_parameters": {"full_attention": {"rope_theta": 0}}`, ""},
		"needs rotary embeddings":     {"llama", "smollm", `"rope_theta": 0`, ""},
		"in the first layer":          {"gemma4_unified_text", "gemma4", `"num_hidden_layers": 1, "global_head_dim": 32`, ""},
		"per_layer_config":            {"gemma4_unified_text", "gemma4", gemma4Layers + `"per_layer_config": {"2": {"head_dim": 64}, "4": {"head_dim": 64}}, "layer_types": ["sliding_attention", "full_attention", "full_attention", "sliding_attention", "full_attention"]`, ""},
		"vocab_size_per_layer_input":  {"gemma4_text", "gemma4", gemma4Layers + `"hidden_size_per_layer_input": 32, "vocab_size_per_layer_input": 900`, ""},
		"this model's rope_scaling":   {"gemma4_unified_text", "gemma4", gemma4Layers + `"rope_parameters": {"sliding_attention": {"rope_type": "linear", "factor": 2}}`, ""},
		"rope_scaling":                {"qwen2", "qwen2", `"rope_scaling": {"rope_type": "yarn", "factor": 2}`, ""},
		"activation function relu":    {"llama", "smollm", `"hidden_act": "relu"`, ""},
		"has no counterpart":          {"qwen3", "qwen2", `"attention_bias": true`, ""},
		"every fourth layer":          {"smollm3", "llama3", `"no_rope_layer_interval": 2`, ""},
		"query_pre_attn_scalar":       {"gemma3_text", "gemma", ``, ""},
		"split texts differently":     {"llama", "splits", ``, ""},
		"expected f16 or q8_0":        {"llama", "smollm", ``, "q4_0"},
	}) {
		if _, err := tinyDecoder(t, c).GGUF(GGUFOptions{Type: c.matrices}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", want, err)
		}
	}
	if _, err := fineTuned(t, t.TempDir(), "llama", "classes", "mode: lora", "").GGUF(GGUFOptions{}); err == nil || !strings.Contains(err.Error(), "--onnx") {
		t.Errorf("a classifier: %v", err)
	}
}

func valueOf[T any](v T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		noError(t, err)
		return v
	}
}
