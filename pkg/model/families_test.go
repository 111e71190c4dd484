package model

import (
	"bytes"
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/internal/jobinput/startmodel"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/testing/randommodel"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// startOf returns the model that a job on a family starts from, with the job. data has further fields of its data.
func startOf(t *testing.T, f randommodel.Family, record, data string) (*Model, *prepare.Job) {
	root := t.TempDir()
	noError(t, f.Write(filepath.Join(root, "base")))
	noError(t, os.WriteFile(filepath.Join(root, "t.jsonl"), []byte(strings.Repeat(record+"\n", 8)), 0o644))
	spec := valueOf(job.Decode("job.yaml", []byte("name: tuned\ndata: {format: language, train: t.jsonl"+data+"}\nmodel: base\n"), nil))(t)
	j := valueOf(prepare.New(t.Context(), spec, root))(t)
	m := valueOf(New(Parts{Name: "tuned", Job: j.Spec, Data: j.Train.Manifest, Plan: j.Inference}, Options{Threads: 1}))(t)
	t.Cleanup(func() { m.Close() })
	return m, j
}

// ggufText returns a string of the metadata of a model's GGUF file, or "".
func ggufText(t *testing.T, m *Model, key string) string {
	var file bytes.Buffer
	noError(t, valueOf(m.GGUF(GGUFOptions{}))(t).Write(&file))
	_, value, found := bytes.Cut(file.Bytes(), []byte(key))
	if !found {
		return ""
	}
	return string(value[12:][:binary.LittleEndian.Uint64(value[4:])]) // after its type and length
}

// checkServedPrompt renders the file's template with the variables that llama-server sets.
// TestFamiliesInLlamaCpp in internal/testing/e2e asks the server itself.
func checkServedPrompt(t *testing.T, m *Model) {
	p, source, ask := valueOf(m.prompter())(t), ggufText(t, m, "tokenizer.chat_template"), []Message{{Role: "user", Content: "Hi"}}
	chat := valueOf(valueOf(p.Tokenizer().NewChat(source))(t).With("", `{"enable_thinking": true, "date_string": "1 Jan 2030"}`))(t)
	got, want := valueOf(chat.EncodePrompt(ask))(t), valueOf(p.Conversation(ask))(t)
	if !slices.Equal(got, want) || strings.Contains(source, "strftime_now(") {
		t.Errorf("the server's prompt is %q, or has today's date; want %q", p.Tokenizer().Decode(got, false), p.Tokenizer().Decode(want, false))
	}
}

func TestFamiliesAsPublished(t *testing.T) {
	tier.Compute(t)
	for _, f := range tier.Sample(t, tier.CI, 6, randommodel.Families()) {
		t.Run(f.Name, func(t *testing.T) {
			record := `{"prompt": "Hi", "completion": "No"}`
			if f.Chats() {
				record = `{"system": "Don't chat.", ` + record[1:]
			}
			m, j := startOf(t, f, record, "")
			for _, w := range j.Warnings() {
				if !strings.Contains(w.Message, "is multimodal") {
					t.Errorf("a false warning: %v", w)
				}
			}
			checkServedPrompt(t, m)
			if name := ggufText(t, m, "general.name"); (name == "phi3") != (f.Name == "phi3.5") {
				t.Errorf("llama.cpp strips white space behind the tokens of a model named phi3, and this one is %q", name)
			}
			noError(t, m.WriteHuggingFace(filepath.Join(t.TempDir(), "out"), HuggingFaceOptions{}))
			if f.Name == "qwen3" && strings.Contains(ggufText(t, m, "tokenizer.chat_template"), "set enable_thinking") {
				t.Error("training had thinking on, but a request cannot turn it off")
			}
		})
	}
}

func family(name string) randommodel.Family {
	all := randommodel.Families()
	return all[slices.IndexFunc(all, func(f randommodel.Family) bool { return f.Name == name })]
}

func TestGGUFKeepsTheTemplateAfterTexts(t *testing.T) {
	for text, chats := range map[string]bool{`<start_of_turn>user\na<end_of_turn>\n<start_of_turn>model\nb<end_of_turn>\n`: true, "A document.": false} {
		m, _ := startOf(t, family("gemma3"), `{"text": "`+text+`"}`, "")
		checkServedPrompt(t, m)
		if raw := strings.Contains(valueOf(m.GGUF(GGUFOptions{}))(t).Modelfile("m"), "{{ .Prompt }}"); m.Chats() != chats || raw == chats {
			t.Errorf("%s: the model chats: %v; the Modelfile has no template: %v", text, m.Chats(), raw)
		}
	}
}

// Release 0.5 refuses a job with the newest data.rules.
func TestAModelOfFormattedChatsNamesItsReader(t *testing.T) {
	for prompt, reader := range map[string]string{`<start_of_turn>user\na<end_of_turn>\n<start_of_turn>model\n`: "0.7", "a": ""} {
		m, _ := startOf(t, family("gemma3"), `{"prompt": "`+prompt+`", "completion": "b"}`, "")
		// A shared prefix would need a later release than the chats do.
		spec := valueOf(m.Job().With(job.Setting{Path: "shared_prefix"}, job.Setting{Path: "edition"}))(t)
		metadata := valueOf((&Provenance{Edition: 9}).Metadata(spec, m.Data()))(t)
		if got := metadata[startmodel.MetaReader]; got != reader || strings.Contains(metadata[metaJob], "rules: 5") != (reader != "") {
			t.Errorf("%s: the reader is %q, want %q; the job is\n%s", prompt, got, reader, metadata[metaJob])
		}
	}
}

func TestAFileKeepsTheTemplateArguments(t *testing.T) {
	m, _ := startOf(t, family("qwen3"), `{"prompt": "Hi", "completion": "No"}`, ", template_arguments: {enable_thinking: false}")
	var saved bytes.Buffer
	path := filepath.Join(t.TempDir(), "m.safetensors")
	noError(t, m.WriteSafetensors(&saved))
	noError(t, os.WriteFile(path, saved.Bytes(), 0o644))
	stored := valueOf(Open(path, Options{Threads: 1}))(t)
	defer stored.Close()
	p := valueOf(stored.prompter())(t)
	if prompt := p.Tokenizer().Decode(valueOf(p.Conversation([]Message{{Role: "user", Content: "Hi"}}))(t), false); !strings.HasSuffix(prompt, "</think>\n\n") {
		t.Errorf("thinking is on: %q", prompt)
	}
	checkServedPrompt(t, stored)
}

// TestFamiliesInLlamaCpp in internal/testing/e2e gives such arguments to llama-server.
func TestGGUFWritesTemplateArgumentsAsJinja(t *testing.T) {
	m, _ := startOf(t, family("qwen3"), `{"messages": [{"role": "user", "content": "Hi"}, {"role": "assistant", "content": "No"}], "chat_template_kwargs": {`+
		`"a": "Caf\u00e9 \ud83d\ude00 \/\"'\\u\r\n\t\u001b", "b": {"z": [null, true, {}], "\u00e9": {"y": []}}, "c": [-1, 1e3, 2.5E-7, 1.0], `+
		`"d": ["x\u0000y", 18446744073709551616], "no-name": 1, "none": 1}}`, "")
	want := `{% set a = 'Café 😀 /"\'\\u\r\n` + "\t\x1b" + `' %}{% set b = {'z': [none, true, { }], 'é': {'y': [] } } %}` +
		`{% set c = [-1, 1000.0, 0.00000025, 1.0] %}{% set d = ['xy', '18446744073709551616'] %}{{ '' }}`
	if got := ggufText(t, m, "tokenizer.chat_template"); !strings.HasPrefix(got, want) {
		t.Errorf("the template begins with\n%.250q, want\n%q", got, want)
	}
	if notes := strings.Join(valueOf(m.GGUF(GGUFOptions{}))(t).Notes, "\n"); !strings.Contains(notes, "NUL") || !strings.Contains(notes, "out of range") {
		t.Errorf("notes: %s", notes)
	}
}

// Mistral's tokenizer puts a space only before the very first text, and llama.cpp behind each special token or never.
func TestGGUFAddsNoSpaceToTheChatsOfMistral(t *testing.T) {
	m, _ := startOf(t, family("mistral"), `{"prompt": "Hi", "completion": "No"}`, "")
	var file bytes.Buffer
	noError(t, valueOf(m.GGUF(GGUFOptions{}))(t).Write(&file))
	if _, value, _ := bytes.Cut(file.Bytes(), []byte("add_space_prefix")); value[4] != 0 {
		t.Error("llama.cpp would add a space")
	}
}

// An adapter names the modules of each class that transformers loads its base as. Release 0.5 wrote only the text model's names for Qwen3.5.
func TestAdapterOfAMultimodalBase(t *testing.T) {
	const text, nested = "base_model.model.model.layers.", "base_model.model.model.language_model."
	for name, prefixes := range map[string][]string{"qwen3.5": {text, nested}, "gemma4-e": {nested}} {
		root := t.TempDir()
		m, base, out := fineTuned(t, root, name, "language", "mode: lora", ""), filepath.Join(root, "base"), filepath.Join(root, "out")
		noError(t, m.WriteHuggingFace(out, HuggingFaceOptions{Adapter: true, Base: base}))
		if _, listed := readObject(t, out, "adapter_config.json")["target_modules"].([]any); listed != (name == "qwen3.5") {
			t.Errorf("%s: target_modules is a list, which matches in any class: %v", name, listed)
		}
		path := filepath.Join(out, "adapter_model.safetensors")
		all := valueOf(ReadFile(path))(t).Weights
		for i, prefix := range append([]string{""}, prefixes...) {
			var kept []safetensors.Tensor
			for _, w := range all {
				if strings.HasPrefix(w.Name, prefix) {
					kept = append(kept, safetensors.Tensor{Name: w.Name, Shape: w.Shape, F32: w.F32})
				}
			}
			if i > 0 && len(kept)*len(prefixes) != len(all) {
				t.Fatalf("%s: %d of %d tensors begin with %s", name, len(kept), len(all), prefix)
			}
			var file bytes.Buffer
			noError(t, errors.Join(safetensors.Write(&file, kept, nil), os.WriteFile(path, file.Bytes(), 0o644)))
			loaded := valueOf(OpenPretrained(t.Context(), prepare.Use{Model: out, Overrides: []string{"model.base=" + base}}, Options{Threads: 1}))(t)
			if diff := cmp.Diff(outputsOf(t, m, root, "language"), outputsOf(t, loaded, root, "language"), cmpopts.EquateApprox(1e-5, 1e-5)); diff != "" {
				t.Errorf("%s with the tensors %s* (-model +adapter)\n%s", name, prefix, diff)
			}
			loaded.Close()
		}
	}
}

func TestPromptsHaveTheSystemTurnOfFormattedChats(t *testing.T) {
	const asked = "<|im_start|>user\na<|im_end|>\n<|im_start|>assistant\n"
	for _, name := range []string{"smollm2", "qwen2.5"} {
		for _, want := range []string{asked, "<|im_start|>system\ns<|im_end|>\n" + asked} {
			m, _ := startOf(t, family(name), `{"text": "`+strings.ReplaceAll(want, "\n", `\n`)+`b"}`, "")
			p := valueOf(m.prompter())(t)
			if got := p.Tokenizer().Decode(valueOf(p.Conversation([]Message{{Role: "user", Content: "a"}}))(t), false); got != want {
				t.Errorf("%s: the prompt is %q, want %q", name, got, want)
			}
			checkServedPrompt(t, m)
		}
	}
}
