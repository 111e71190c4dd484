package model

import (
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/lockstep-ml/lockstep/internal/format/onnx/exporter"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/internal/numerics/philox"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/internal/tokenizer"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

var exportsDir = flag.String("exports", "", "a new folder in which TestExportedFolders leaves its exports, for testdata/load_exports.py")

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// letterTokenizer has a token for each letter, and fits the tiny models.
func letterTokenizer(t *testing.T) fstest.MapFS {
	vocabulary, added := map[string]int{}, []any{}
	for id, token := range append([]string{"[UNK]", "[PAD]", "[CLS]", "[SEP]"}, strings.Split("abcdefghijklmnopqrstuvwxyz", "")...) {
		if vocabulary[token] = id; id < 4 {
			added = append(added, map[string]any{"id": id, "content": token, "special": true, "single_word": false, "lstrip": false, "rstrip": false, "normalized": false})
		}
	}
	text, err := json.Marshal(map[string]any{"version": "1.0", "added_tokens": added, "pre_tokenizer": map[string]any{"type": "Whitespace"},
		"post_processor": map[string]any{"type": "BertProcessing", "cls": []any{"[CLS]", 2}, "sep": []any{"[SEP]", 3}},
		"model":          map[string]any{"type": "BPE", "unk_token": "[UNK]", "vocab": vocabulary, "merges": []any{}}})
	noError(t, err)
	return fstest.MapFS{"tokenizer.json": {Data: text}, "tokenizer_config.json": {Data: []byte(`{"tokenizer_class": "PreTrainedTokenizerFast",
		"pad_token": "[PAD]", "eos_token": "[SEP]", "unk_token": "[UNK]", "chat_template": "{% for m in messages %}{{ m.content }}[SEP]{% endfor %}"}`)}}
}

// exportTable has classes whose order differs from that of their rows, and of their numbers as text.
const exportTable = "text,other,label,two,price,size,red,big,tags\nzebra,a,10,no,1000,3,0,1,y|x\ncat,bb,9,yes,1400,1,1,1,z\nanteater,c,ant,no,900,2,1,0,x\nb,dd,9,yes,2000,7,0,0,y\n"

// exportTasks are the data sections, and what else a task needs.
func exportTasks() map[string]string {
	table := func(target, more string) string {
		return fmt.Sprintf("data: {format: csv, train: t.csv, length: 8, target: %s, columns: {text: text, %s}}\n", target, more)
	}
	return map[string]string{
		"classes":      table("label", "label: category"),
		"pairs":        table("label", "other: text, label: category"),
		"scored pairs": table("two", "other: text, two: category") + "loss: binary_cross_entropy\n",
		"graded pairs": table("size", "other: text, size: number"),
		"list":         table("tags", "tags: list"),
		"binary":       table("two", "two: category") + "loss: binary_cross_entropy\n",
		"numbers":      table("[price, size]", "price: number, size: number"),
		"raw": strings.Replace(table("[price, size]", "price: number, size: number"), "length", "normalise_target: standard, length", 1) +
			"loss: {composed: {name: all, like: raw, layers: [{subtract: {from: [output, target]}}, abs, reduce]}}\n",
		"labels":          strings.Replace(table("[red, big]", "red: number, big: number"), "length", "normalise_target: none, length", 1) + "loss: binary_cross_entropy\n",
		"similar":         "data: {format: csv, train: t.csv, length: 8, columns: {text: text, other: text}}\n",
		"images":          "data: {format: images, train: images}\n",
		"table of images": "data: {format: csv, train: i.csv, target: tags, columns: {file: image, tags: list}, inputs: {x: file}}\n",
		"measured images": "data: {format: csv, train: i.csv, target: [width, height], columns: {file: image}, inputs: {x: file}}\n",
		"own images":      "data: {format: images, train: images, mean: [0.1, 0.2, 0.3], std: 0.4, stretch: true, crop_pct: 1, interpolation: bilinear}\n",
		"language":        "data: {format: language, train: t.txt, length: 8}\n",
	}
}

// fineTuned returns a model from a tiny pretrained one, whose trained weights were moved at random.
// root gets its files. entry holds the fields of the pretrained entry, more what follows it in the job.
// For embeddings, the model is not trained, and entry is an override.
func fineTuned(t *testing.T, root, family, task, entry, more string) *Model {
	t.Helper()
	photo, err := os.ReadFile("../../internal/models/pretrained/testdata/photo.png")
	noError(t, err)
	noError(t, os.CopyFS(root, fstest.MapFS{"t.csv": {Data: []byte(exportTable)}, "t.txt": {Data: []byte("the cat sat on the mat\n")},
		"i.csv": {Data: []byte("file,tags,width,height\nimages/hat/a.png,y|x,3,1\nimages/hat/a.png,z,5,2\n")}, "one.csv": {Data: []byte("file\nimages/hat/a.png\n")},
		"images/shirt/a.png": {Data: photo}, "images/hat/a.png": {Data: photo}, "images/dress/a.png": {Data: photo}, "images/coat/a.png": {Data: photo}}))
	noError(t, os.CopyFS(filepath.Join(root, "base"), os.DirFS("../../internal/models/pretrained/testdata/"+family)))
	noError(t, os.CopyFS(filepath.Join(root, "base"), letterTokenizer(t)))
	task, prompted := strings.CutPrefix(task, "prompted ")
	if prompted {
		noError(t, os.CopyFS(filepath.Join(root, "base"), fstest.MapFS{"modules.json": {Data: []byte(`[{"type": "Transformer"}, {"type": "Pooling", "path": "1"}]`)},
			"1/config.json":                     {Data: []byte(`{"pooling_mode": "mean"}`)},
			"config_sentence_transformers.json": {Data: []byte(`{"prompts": {"query": "q "}, "default_prompt_name": "query", "truncate_dim": 2}`)}}))
	}
	if strings.HasPrefix(task, "embedded") {
		m, err := OpenPretrained(t.Context(), prepare.Use{Model: filepath.Join(root, "base"), Overrides: []string{"model.output=embedding", entry}}, Options{Threads: 1})
		noError(t, err)
		t.Cleanup(func() { m.Close() })
		return m
	}
	text := fmt.Sprintf("name: tuned\n%smodel:\n  - pretrained: {model: base, rank: 2, alpha: 3, %s}\n%s", exportTasks()[task], entry, more)
	spec, err := job.Decode("job.yaml", []byte(text), nil)
	noError(t, err)
	j, err := prepare.New(t.Context(), spec, root)
	noError(t, err)
	parts := Parts{Name: "tuned", Job: j.Spec, Data: j.Train.Manifest, Plan: j.Inference}
	start, err := New(parts, Options{Threads: 1})
	noError(t, err)
	defer start.Close()
	p := j.Spec.Pretrained[0]
	for i, w := range start.pool.params.Tensors() {
		w.F32 = slices.Clone(w.F32)
		if s, _ := p.Network.Source(w.Name); s.New || s.Optional || p.Mode == pretrained.Full && !strings.Contains(w.Name, "running_") {
			for at, randoms := 0, philox.New(1, philox.Init, 0, i, 0); at < len(w.F32); at++ {
				w.F32[at] += float32(0.3 * (randoms.Float32(uint64(at)) - 0.5))
			}
		}
		parts.Weights = append(parts.Weights, w)
	}
	tuned, err := New(parts, Options{Threads: 1})
	noError(t, err)
	defer tuned.Close()
	file, err := os.Create(filepath.Join(root, "tuned.safetensors"))
	noError(t, err)
	noError(t, tuned.WriteSafetensors(file))
	noError(t, file.Close())
	return open(t, file.Name(), Options{Threads: 1})
}

// exportOutputs is what a model says of the records of a task.
type exportOutputs struct {
	Task    string
	Labels  []string
	Outputs [][]float64 // probabilities or values; the logits of promptIDs for a language model
}

var promptIDs = []int32{2, 9, 30, 5, 17}

func outputsOf(t *testing.T, m *Model, root, task string) exportOutputs {
	t.Helper()
	out := exportOutputs{Task: task}
	if task == "language" {
		noError(t, m.pool.run(1, 1, func(exec *nn.Executor) error {
			y, err := exec.Predict(&nn.Batch{Inputs: []nn.Column{{I32: promptIDs, Offsets: []int{0, len(promptIDs)}}}}, 1)
			out.Outputs = [][]float64{m.heads[0].decoder.Values(y)}
			return err
		}))
		return out
	}
	records := "t.csv"
	if strings.HasSuffix(task, "images") {
		records = map[string]string{"images": "images/hat/a.png", "csv": "one.csv"}[m.Job().Data.Format]
	}
	if out.Labels = m.heads[0].Classes; out.Labels == nil && m.Job().Pretrained[0].Output != pretrained.Embedding {
		out.Labels = m.heads[0].meaning(m.Data()).Labels
	}
	first := 0
	if task == "scored pairs" && m.Classifies() { // the folder has the second class alone
		first, out.Labels = 1, out.Labels[1:]
	}
	for p, err := range m.PredictFile(t.Context(), filepath.Join(root, records)) {
		noError(t, err)
		for _, c := range p.Classes[first:] {
			p.Values = append(p.Values, c.Probability)
		}
		out.Outputs = append(out.Outputs, p.Values)
	}
	return out
}

// reopen opens an exported folder, as predict and generate do.
func reopen(t *testing.T, dir, task string) *Model {
	t.Helper()
	use := prepare.Use{Model: dir}
	if strings.HasSuffix(task, "pairs") {
		use.Text = []string{"text", "other"}
	}
	m, err := OpenPretrained(t.Context(), use, Options{Threads: 1})
	noError(t, err)
	t.Cleanup(func() { m.Close() })
	return m
}

type exportCase struct{ family, task, entry, class string }

func exportCases() []exportCase {
	return []exportCase{
		{"bert", "classes", "mode: full", "BertForSequenceClassification"},
		{"bert", "classes", "mode: lora", "BertForSequenceClassification"},
		{"bert", "pairs", "mode: full", "BertForSequenceClassification"},
		{"bert", "scored pairs", "mode: full", "BertForSequenceClassification"},
		{"bert", "graded pairs", "mode: full", "BertForSequenceClassification"},
		{"bert", "pairs", "mode: full, pooling: mean", "BertModel"},
		{"roberta", "pairs", "mode: full", "RobertaForSequenceClassification"},
		{"gpt2", "pairs", "mode: full", "GPT2ForSequenceClassification"},
		{"vit", "table of images", "mode: frozen, from: x", "ViTForImageClassification"},
		{"vit", "measured images", "mode: frozen, from: x", "ViTForImageClassification"},
		{"bert", "list", "mode: lora", "BertForSequenceClassification"},
		{"bert", "list", "mode: frozen", "BertModel"},
		{"llama", "list", "mode: lora", "LlamaForSequenceClassification"},
		{"bert", "classes", "mode: frozen, pooling: none", "BertForSequenceClassification"},
		{"bert", "prompted similar", "mode: full", "BertModel"},
		{"bert", "prompted classes", "mode: full", "BertModel"},
		{"bert", "binary", "mode: full", "BertForSequenceClassification"},
		{"bert", "classes", "mode: frozen", "BertModel"},
		{"bert", "numbers", "mode: lora, pooling: mean", "BertModel"},
		{"distilbert", "numbers", "mode: lora", "DistilBertForSequenceClassification"},
		{"distilbert", "raw", "mode: full", "DistilBertForSequenceClassification"},
		{"distilbert", "classes", "mode: full, pooling: max", "DistilBertModel"},
		{"roberta", "labels", "mode: lora", "RobertaForSequenceClassification"},
		{"roberta", "classes", "mode: full, pooling: first", "RobertaModel"},
		{"xlm-roberta", "classes", "mode: full", "XLMRobertaForSequenceClassification"},
		{"mpnet", "classes", "mode: lora", "MPNetForSequenceClassification"},
		{"mpnet", "similar", "mode: full", "MPNetModel"},
		{"modernbert", "pairs", "mode: lora", "ModernBertForSequenceClassification"},
		{"modernbert", "numbers", "mode: full", "ModernBertForSequenceClassification"},
		{"modernbert", "classes", "mode: frozen", "ModernBertModel"},
		{"dinov2", "images", "mode: lora", "Dinov2ForImageClassification"},
		{"dinov2", "measured images", "mode: full, from: x", "Dinov2ForImageClassification"},
		{"dinov2", "embedded images", "model.pooling=first", "Dinov2Model"},
		{"gpt2", "classes", "mode: lora", "GPT2ForSequenceClassification"},
		{"llama", "numbers", "mode: lora", "LlamaModel"},
		{"llama3", "classes", "mode: full", "LlamaForSequenceClassification"},
		{"gpt2", "language", "mode: lora", "GPT2LMHeadModel"},
		{"llama", "language", "mode: lora", "LlamaForCausalLM"},
		{"llama3", "language", "mode: full", "LlamaForCausalLM"},
		{"qwen2", "language", "mode: lora", "Qwen2ForCausalLM"},
		{"qwen3.5", "language", "mode: lora", "Qwen3_5ForCausalLM"},
		{"qwen3.5-text", "language", "mode: full", "Qwen3_5ForCausalLM"},
		{"qwen3", "language", "mode: lora", "Qwen3ForCausalLM"},
		{"qwen2-yarn", "language", "mode: lora", "Qwen2ForCausalLM"},
		{"mistral", "language", "mode: lora", "MistralForCausalLM"},
		{"mistral", "classes", "mode: full", "MistralForSequenceClassification"},
		{"smollm3", "language", "mode: lora", "SmolLM3ForCausalLM"},
		{"smollm3", "classes", "mode: lora", "SmolLM3ForSequenceClassification"},
		{"gemma3", "language", "mode: lora", "Gemma3ForCausalLM"},
		{"gemma3", "classes", "mode: lora", "Gemma3TextForSequenceClassification"},
		{"gemma3", "numbers", "mode: full, pooling: mean", "Gemma3TextModel"},
		{"gemma3-multimodal", "language", "mode: lora", "Gemma3ForCausalLM"},
		{"gemma3-multimodal", "classes", "mode: lora", "Gemma3TextForSequenceClassification"},
		{"gemma4", "language", "mode: full", "Gemma4ForCausalLM"},
		{"gemma4", "classes", "mode: lora", "Gemma4TextModel"},
		{"gemma4-e", "language", "mode: lora", "Gemma4ForCausalLM"},
		{"gemma4-unified", "language", "mode: lora", "Gemma4UnifiedForCausalLM"},
		{"phi4-mini", "language", "mode: lora", "Phi3ForCausalLM"},
		{"embeddinggemma", "similar", "mode: full", "Gemma3TextModel"},
		{"embeddinggemma", "similar", "mode: lora", "Gemma3TextModel"},
		{"embeddinggemma", "classes", "mode: frozen", "Gemma3TextModel"},
		{"vit", "images", "mode: lora", "ViTForImageClassification"},
		{"vit", "own images", "mode: full, pooling: first", "ViTForImageClassification"},
		{"resnet", "images", "mode: full", "ResNetForImageClassification"},
		{"resnet-basic", "own images", "mode: frozen, pooling: mean", "ResNetForImageClassification"},
		{"bert", "embedded texts", "model.normalize=true", "BertModel"},
		{"xlm-roberta", "embedded texts", "model.pooling=first", "XLMRobertaModel"},
		{"bert", "similar", "mode: lora", "BertModel"},
		{"vit", "embedded images", "model.pooling=first", "ViTModel"},
		{"resnet", "embedded images", "model.pooling=mean", "ResNetModel"},
		{"timm-resnet", "embedded images", "model.pooling=mean", ""},
		{"timm-resnet", "images", "mode: full", ""},
		{"timm-resnext", "own images", "mode: frozen", ""},
		{"timm-convnext", "images", "mode: full", ""},
		{"timm-convnext", "embedded images", "model.pooling=mean", ""},
	}
}

func readObject(t *testing.T, path ...string) (object map[string]any) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(path...))
	noError(t, err)
	noError(t, json.Unmarshal(text, &object))
	return object
}

// A folder has the head, the labels in their order, the units of the target, and the job's
// maximum length and preprocessing: lockstep predicts the same with it as with the model file.
func TestExportedFolders(t *testing.T) {
	tier.Compute(t)
	for i, c := range tier.Sample(t, tier.CI, 6, exportCases()) {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			root := t.TempDir()
			if *exportsDir != "" {
				root = filepath.Join(*exportsDir, fmt.Sprintf("%02d-%s", i, c.family))
			}
			m, dir := fineTuned(t, root, c.family, c.task, c.entry, ""), filepath.Join(root, "whole")
			noError(t, m.WriteHuggingFace(dir, HuggingFaceOptions{}))
			if strings.Contains(c.entry, "lora") {
				noError(t, m.WriteHuggingFace(filepath.Join(root, "adapter"), HuggingFaceOptions{Adapter: true, Base: filepath.Join(root, "base")}))
			}
			if got := readObject(t, dir, "config.json")["architectures"]; c.class != "" && !cmp.Equal(got, []any{c.class}) {
				t.Errorf("architectures: %v, want %s", got, c.class)
			}
			want := outputsOf(t, m, root, c.task)
			text, err := json.Marshal(want)
			noError(t, err)
			noError(t, os.WriteFile(filepath.Join(root, "expected.json"), text, 0o644))
			if diff := cmp.Diff(want, outputsOf(t, reopen(t, dir, c.task), root, c.task), cmpopts.EquateApprox(1e-5, 1e-5)); diff != "" {
				t.Errorf("(-model file +folder)\n%s", diff)
			}
			if y := slices.Concat(want.Outputs...); math.Abs(y[0]-y[1]) < 1e-3 {
				t.Errorf("the outputs %v would not show a lost head", y)
			}
		})
	}
}

func tensorNames(t *testing.T, path ...string) (names []string) {
	t.Helper()
	f, err := ReadFile(filepath.Join(path...))
	noError(t, err)
	for _, w := range f.Weights {
		names = append(names, w.Name)
	}
	slices.Sort(names)
	return names
}

func TestMergingLoRAKeepsTiedWeights(t *testing.T) {
	for _, family := range []string{"gpt2", "llama"} {
		root := t.TempDir()
		noError(t, fineTuned(t, root, family, "language", "mode: lora", "").WriteHuggingFace(filepath.Join(root, "out"), HuggingFaceOptions{}))
		got := tensorNames(t, root, "out", "model.safetensors")
		if diff := cmp.Diff(tensorNames(t, root, "base", "model.safetensors"), got); diff != "" || slices.Contains(got, "lm_head.weight") {
			t.Errorf("%s: tensors %v (-base +merged)\n%s", family, got, diff)
		}
		if tied := readObject(t, root, "out", "config.json")["tie_word_embeddings"]; tied != true {
			t.Errorf("%s: tie_word_embeddings is %v", family, tied)
		}
	}
}

func TestAdapterHasTheHead(t *testing.T) {
	root := t.TempDir()
	dir := filepath.Join(root, "out")
	options := HuggingFaceOptions{Adapter: true, Base: "hf://acme/tiny@v1", Evaluation: &Evaluation{Records: 4, Metrics: map[string]float64{"accuracy": 0.75}}}
	m := fineTuned(t, root, "bert", "classes", "mode: lora", "")
	noError(t, m.WriteHuggingFace(dir, options))
	const caveat = `pipeline("text-classification") cannot load this folder`
	for _, o := range []HuggingFaceOptions{options, {}} {
		if note, err := CheckHuggingFace(m.parts, o); err != nil || strings.Contains(note, caveat) != o.Adapter {
			t.Errorf("adapter %v: the note is %q, %v", o.Adapter, note, err)
		}
	}
	want := map[string]any{"peft_type": "LORA", "task_type": "SEQ_CLS", "base_model_name_or_path": "acme/tiny", "revision": "v1", "r": 2.0, "lora_alpha": 3.0,
		"lora_dropout": 0.0, "bias": "none", "inference_mode": true, "fan_in_fan_out": false, "modules_to_save": []any{"classifier", "pooler"},
		"target_modules": []any{"intermediate.dense", "key", "output.dense", "query", "value"}}
	if diff := cmp.Diff(want, readObject(t, dir, "adapter_config.json")); diff != "" {
		t.Errorf("adapter_config.json (-want +got)\n%s", diff)
	}
	head := slices.DeleteFunc(tensorNames(t, dir, "adapter_model.safetensors"), func(name string) bool { return strings.Contains(name, ".lora_") })
	if got := strings.ReplaceAll(strings.Join(head, " "), "base_model.model.", ""); got != "bert.pooler.dense.bias bert.pooler.dense.weight classifier.bias classifier.weight" {
		t.Errorf("besides adapters, the file has %s", got)
	}
	card, err := os.ReadFile(filepath.Join(dir, "README.md"))
	noError(t, err)
	for _, want := range []string{"base_model: acme/tiny\n", "at `v1`", "| accuracy | 0.75 |", "peft.PeftModel.from_pretrained", caveat} {
		if !strings.Contains(string(card), want) {
			t.Errorf("the model card lacks %q:\n%s", want, card)
		}
	}
	loaded, err := OpenPretrained(t.Context(), prepare.Use{Model: dir, Overrides: []string{"model.base=" + filepath.Join(root, "base")}}, Options{Threads: 1})
	noError(t, err)
	defer loaded.Close()
	if diff := cmp.Diff(outputsOf(t, m, root, "classes"), outputsOf(t, loaded, root, "classes"), cmpopts.EquateApprox(0, 1e-5)); diff != "" {
		t.Errorf("outputs (-model +adapter)\n%s", diff)
	}
}

func TestAdapterWithAPooledHeadIsReadBack(t *testing.T) {
	root := t.TempDir()
	dir := filepath.Join(root, "out")
	m := fineTuned(t, root, "bert", "classes", "mode: lora, pooling: mean", "")
	noError(t, m.WriteHuggingFace(dir, HuggingFaceOptions{Adapter: true, Base: filepath.Join(root, "base")}))
	if _, err := os.Stat(filepath.Join(dir, "adapter_model.safetensors")); err == nil {
		t.Error("transformers would find the adapter, and add a random head to it")
	}
	if diff := cmp.Diff(outputsOf(t, m, root, "classes"), outputsOf(t, reopen(t, dir, "classes"), root, "classes"), cmpopts.EquateApprox(0, 1e-5)); diff != "" {
		t.Errorf("outputs (-model +adapter)\n%s", diff)
	}
}

func TestExportHasTheTemplateOfTraining(t *testing.T) {
	for template, want := range map[string]string{"{{ messages[0].content }}[SEP]": "{{ messages[0].content }}[SEP]", "none": ""} {
		root := t.TempDir()
		m := fineTuned(t, root, "llama", "language", "mode: lora", "")
		spec, err := m.Job().With(job.Setting{Path: "data.template", Value: template})
		noError(t, err)
		m.parts.Job = spec
		noError(t, m.WriteHuggingFace(filepath.Join(root, "out"), HuggingFaceOptions{}))
		got, _ := os.ReadFile(filepath.Join(root, "out", "chat_template.jinja"))
		if old := readObject(t, root, "out", "tokenizer_config.json")["chat_template"]; string(got) != want || (old != nil || want != "") && old != want {
			t.Errorf("template %q: the folder has %q and %v", template, got, old)
		}
		if ends := readObject(t, root, "out", "generation_config.json")["eos_token_id"]; !cmp.Equal(ends, []any{3.0}) {
			t.Errorf("end tokens %v", ends)
		}
	}
}

// Other programs only render the template, so it must supply what lockstep adds to a prompt.
func TestExportedTemplateHasTheSettingsOfTraining(t *testing.T) {
	root := t.TempDir()
	m := fineTuned(t, root, "llama", "language", "mode: lora", "")
	spec, err := m.Job().With(job.Setting{Path: "data.template", Value: "{{ tone }}:{% for m in messages %}{{ m.content }}[SEP]{% endfor %}"})
	noError(t, err)
	m.parts.Job = spec
	m.parts.Data.Fit.System, m.parts.Data.Fit.TemplateArguments = "it's\n{{ x }}", `{"tone": "dry"}`
	noError(t, m.WriteHuggingFace(filepath.Join(root, "out"), HuggingFaceOptions{}))

	exported, err := tokenizer.Load(os.DirFS(filepath.Join(root, "out")))
	noError(t, err)
	chat, err := exported.Chat()
	noError(t, err)
	question := Message{Role: "user", Content: "q"}
	for _, c := range []struct {
		arguments tokenizer.JSON
		messages  []Message
		want      string
	}{
		{"", []Message{question}, "dry:it's\n{{ x }}[SEP]q[SEP]"},
		{`{"tone": "warm"}`, []Message{{Role: "system", Content: "own"}, question}, "warm:own[SEP]q[SEP]"},
	} {
		with, err := chat.With("", c.arguments)
		noError(t, err)
		if got, err := with.Render(c.messages, true); err != nil || got != c.want {
			t.Errorf("the prompt is %q, want %q: %v", got, c.want, err)
		}
	}
}

// A template may end answers with another token than the tokenizer's end token. transformers must stop there too.
func TestExportStopsAtTheEndOfAnAnswer(t *testing.T) {
	root := t.TempDir()
	m := fineTuned(t, root, "llama", "language", "mode: lora", "")
	spec, err := m.Job().With(job.Setting{Path: "data.template", Value: "{% for m in messages %}{{ m.content }}[CLS]{% endfor %}"})
	noError(t, err)
	m.parts.Job = spec
	noError(t, m.WriteHuggingFace(filepath.Join(root, "out"), HuggingFaceOptions{}))
	if ends := readObject(t, root, "out", "generation_config.json")["eos_token_id"]; !cmp.Equal(ends, []any{3.0, 2.0}) {
		t.Errorf("end tokens %v, want those of [SEP] and [CLS], 3 and 2", ends)
	}
}

func TestWriteHuggingFaceRefuses(t *testing.T) {
	for _, c := range []struct {
		family, task, entry, more string
		options                   HuggingFaceOptions
		want                      string
	}{
		{"bert", "classes", "mode: frozen", "  - dense\n", HuggingFaceOptions{}, "layers that the job adds"},
		{"vit", "images", "pooling: mean", "", HuggingFaceOptions{}, "pooling: first and normalize: false"},
		{"dinov2", "images", "pooling: first", "", HuggingFaceOptions{}, "mean of the patches"},
		{"bert", "classes", "mode: full", "", HuggingFaceOptions{Adapter: true}, "has no adapter"},
		{"bert", "classes", "mode: lora", "", HuggingFaceOptions{Adapter: true}, "--base"},
	} {
		root := t.TempDir()
		err := fineTuned(t, root, c.family, c.task, c.entry, c.more).WriteHuggingFace(filepath.Join(root, "out"), c.options)
		if _, absent := os.Stat(filepath.Join(root, "out")); err == nil || !strings.Contains(err.Error(), c.want) || absent == nil {
			t.Errorf("error %v, want %q and no folder", err, c.want)
		}
	}
	if err := open(t, "testdata/flats.safetensors", Options{}).WriteHuggingFace(t.TempDir(), HuggingFaceOptions{}); err == nil || !strings.Contains(err.Error(), "not fine-tuned from a pretrained") {
		t.Errorf("a network of its own: %v", err)
	}
}

// An adapter does not hold the backbone, so that must still be the base model's.
func TestAdapterOfAChangedBackboneIsRefused(t *testing.T) {
	root := t.TempDir()
	m := fineTuned(t, root, "bert", "classes", "mode: lora", "")
	changed := m.pool.params.Tensors()[0]
	changed.F32[0]++
	err := m.WriteHuggingFace(filepath.Join(root, "out"), HuggingFaceOptions{Adapter: true, Base: filepath.Join(root, "base")})
	if err == nil || !strings.Contains(err.Error(), changed.Name+" differs from the one in the base model") {
		t.Errorf("got %v, want a refusal that names %s", err, changed.Name)
	}
}

// A model that was trained on pairs of texts reads one.
func TestEmbeddingsExportOneTower(t *testing.T) {
	m := fineTuned(t, t.TempDir(), "bert", "similar", "mode: lora", "")
	noError(t, m.WriteONNX(io.Discard))
	if got, want := fmt.Sprint(exporter.Ports(m.Plan())), "[{input_ids [N T] true} {attention_mask [N T] true}] [{output [N 8] false}]"; got != want {
		t.Errorf("ports %s, want %s", got, want)
	}
}

func TestExportOverwritesNothing(t *testing.T) {
	root := t.TempDir()
	m := fineTuned(t, root, "bert", "classes", "mode: full", "")
	before := readObject(t, root, "base", "config.json")
	for _, name := range []string{"base", "t.csv"} {
		if err := m.WriteHuggingFace(filepath.Join(root, name), HuggingFaceOptions{}); err == nil {
			t.Errorf("%s: no error", name)
		}
	}
	if !cmp.Equal(before, readObject(t, root, "base", "config.json")) {
		t.Error("the base model has changed")
	}
	noError(t, m.WriteHuggingFace(t.TempDir(), HuggingFaceOptions{}))
}
