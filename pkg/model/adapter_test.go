package model_test

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/internal/tokenizer"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

func textOf(t *testing.T, name string, overrides ...string) string {
	m, _ := published(t, prepare.Use{Model: name, Overrides: overrides})
	return checked(m.Generate("abc", 20, model.Choice{Temperature: 1}))(t)
}

// An adapter finds its base model on the hub, and a job continues it with its own options.
func TestAdapterFolderIsAModel(t *testing.T) {
	const adapter = "../../internal/models/pretrained/testdata/adapters/attention"
	base, root := letterModel(t, "llama"), t.TempDir()
	hubtest.Serve(t, map[string]string{"tiny/llama": base, "tiny/adapter": adapter})
	want := textOf(t, "hf://tiny/adapter")
	if want == textOf(t, base) || want != textOf(t, adapter, "model.base="+base) {
		t.Errorf("the adapter gives %q, as does its base, or it depends on where that is", want)
	}
	hubtest.Write(t, root, "chat.jsonl", `{"prompt": "a", "completion": "b"}`)
	spec := checked(job.Decode("job.yaml", []byte("name: more\ndata: chat.jsonl\nmodel: hf://tiny/adapter"), nil))(t)
	j := checked(prepare.New(t.Context(), checked(prepare.Pin(t.Context(), spec, root, prepare.Downloads{}))(t), root))(t)
	if p := j.Spec.Pretrained[0]; p.Base != "hf://tiny/llama@"+hubtest.Commit || p.Rank != 2 || p.Alpha != 4 || p.Targets != "q_proj v_proj" || p.LoRADropout != 0.1 {
		t.Errorf("the job has the base %s and %+v", p.Base, p.Options)
	}
	var sent []string
	for path := range checked(prepare.ModelFiles(j.Spec, root))(t) {
		sent = append(sent, strings.Replace(strings.TrimPrefix(path, "/@@hub/tiny/"), hubtest.Commit+"/", "", 1))
	}
	slices.Sort(sent)
	if got := strings.Join(sent, " "); got != "adapter/adapter_config.json adapter/adapter_model.safetensors llama/config.json llama/model.safetensors llama/tokenizer.json llama/tokenizer_config.json" {
		t.Errorf("a cluster gets %s", got)
	}
	m := checked(model.New(model.Parts{Name: "more", Job: j.Spec, Data: j.Train.Manifest, Plan: j.Inference}, model.Options{Threads: 1}))(t)
	defer m.Close()
	out := filepath.Join(root, "out")
	if err := m.WriteHuggingFace(out, model.HuggingFaceOptions{Adapter: true}); err != nil {
		t.Fatal(err)
	}
	config := strings.Join(strings.Fields(string(checked(os.ReadFile(filepath.Join(out, "adapter_config.json")))(t))), "")
	for _, part := range []string{`"base_model_name_or_path":"tiny/llama"`, `"lora_dropout":0.1`, `"target_modules":["q_proj","v_proj"]`} {
		if !strings.Contains(config, part) {
			t.Errorf("%s lacks %s", config, part)
		}
	}
	if got := textOf(t, out); got != want {
		t.Errorf("the exported adapter gives %q, want %q", got, want)
	}
	hubtest.Serve(t, nil) // with an empty cache
	if err := m.WriteHuggingFace(out+"2", model.HuggingFaceOptions{Adapter: true}); err == nil || !strings.Contains(err.Error(), "started from another adapter") {
		t.Errorf("without the base model: %v", err)
	}
}

// Axolotl, among others, saves a config.json beside the adapter.
func TestAdapterWithAConfigurationUsesItsBase(t *testing.T) {
	const plain = "../../internal/models/pretrained/testdata/adapters/attention"
	adapter := t.TempDir()
	if err := os.CopyFS(adapter, os.DirFS(plain)); err != nil {
		t.Fatal(err)
	}
	hubtest.Write(t, adapter, "config.json", `{"model_type": "llama", "quantization_config": {"load_in_4bit": true}}`)
	hubtest.Serve(t, map[string]string{"tiny/llama": letterModel(t, "llama")})
	m, _ := published(t, prepare.Use{Model: adapter})
	checked(prepare.ModelFiles(m.Job(), ""))(t)
	if got, want := textOf(t, adapter), textOf(t, plain); got != want {
		t.Errorf("%q, want %q", got, want)
	}
}

func TestTiedWeightsMayHaveTheNameOfTheHead(t *testing.T) {
	dir := letterModel(t, "llama")
	want := textOf(t, dir)
	editTensors(t, dir, func(all []safetensors.Tensor) []safetensors.Tensor {
		all[slices.IndexFunc(all, func(w safetensors.Tensor) bool { return w.Name == "model.embed_tokens.weight" })].Name = "lm_head.weight"
		return all
	})
	if got := textOf(t, dir); got != want {
		t.Errorf("%q, want %q", got, want)
	}
}

// vocab.txt reaches a cluster, and the export has a tokenizer.json.
func TestFolderWithoutTokenizerJSON(t *testing.T) {
	dir := sentenceModel(t)
	if err := os.Remove(filepath.Join(dir, "tokenizer.json")); err != nil {
		t.Fatal(err)
	}
	hubtest.Write(t, dir, "vocab.txt", "[PAD]\n[UNK]\n[CLS]\n[SEP]\n[MASK]\nlamp\n")
	m, _ := published(t, prepare.Use{Model: dir})
	if files := checked(prepare.ModelFiles(m.Job(), ""))(t); !slices.Contains(slices.Collect(maps.Values(files)), filepath.Join(dir, "vocab.txt")) {
		t.Errorf("a cluster gets %v", files)
	}
	out, _ := exportedJSON(t, m, "tokenizer.json")
	again, _ := published(t, prepare.Use{Model: out})
	if ids := again.Data().Fit.Tokenizers[0].Loaded.Encode("LAMP x", tokenizer.Options{}).IDs; !slices.Equal(ids, []int32{2, 5, 1, 3}) {
		t.Errorf("the ids are %v", ids)
	}
}

func TestMergedLanguageModelHasAModelfile(t *testing.T) {
	m, _ := published(t, prepare.Use{Model: letterModel(t, "llama3")})
	dir, config := exportedJSON(t, m, "config.json")
	text := string(checked(os.ReadFile(filepath.Join(dir, "Modelfile")))(t))
	if !strings.Contains(text, "FROM .\nTEMPLATE ") || !strings.Contains(text, `PARAMETER stop """$"""`) {
		t.Error(text)
	}
	if config["rope_theta"] != 100.0 || config["rope_scaling"] == nil || textOf(t, dir) != textOf(t, letterModel(t, "llama3")) {
		t.Errorf("Ollama would not find the rotary embeddings in %v, or they have changed", config)
	}
}
