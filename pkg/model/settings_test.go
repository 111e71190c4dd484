package model_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

const sentenceConfig = "config_sentence_transformers.json"

// sentenceModel returns a BERT with mean pooling and normalization, as sentence-transformers saves it.
func sentenceModel(t *testing.T) string {
	dir := hubtest.Folder(t, "bert")
	hubtest.Edit(t, dir, "config.json", object{"architectures": []string{"BertModel"}})
	hubtest.Edit(t, dir, "tokenizer.json", object{"normalizer": object{"type": "BertNormalizer", "lowercase": true, "handle_chinese_chars": true}})
	hubtest.Write(t, dir, "modules.json", `[{"type": "Transformer"}, {"type": "Pooling", "path": "1_Pooling"}, {"type": "Normalize", "path": "2_Normalize"}]`)
	hubtest.Write(t, dir, "1_Pooling/config.json", `{"embedding_dimension": 8, "pooling_mode": "mean", "include_prompt": true}`)
	hubtest.Write(t, dir, "sentence_bert_config.json", `{"max_seq_length": 6}`)
	hubtest.Write(t, dir, sentenceConfig, `{"__version__": {"pytorch": "2"}, "model_type": "SentenceTransformer", "prompts": {"query": ""}, "default_prompt_name": null, "similarity_fn_name": "cosine"}`)
	return dir
}

// letterModel returns a language model with a token per letter, whose end token is $.
func letterModel(t *testing.T, family string) string {
	dir := t.TempDir()
	for _, from := range []string{"../../internal/models/pretrained/testdata/" + family, "../../internal/data/dataset/testdata/letters"} {
		if err := os.CopyFS(dir, os.DirFS(from)); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// A setting gives the embedding that the plain model has for another text, in a published model, in a job, and in its export.
func TestSettingsOfAFolderAreApplied(t *testing.T) {
	plain, _ := published(t, prepare.Use{Model: sentenceModel(t)})
	for _, c := range []struct {
		file       string
		settings   object
		text, like string
		size       int
	}{
		{sentenceConfig, object{"prompts": object{"query": "w9 "}, "default_prompt_name": "query", "similarity_fn_name": "dot"}, "w4", "w9 w4", 8},
		{sentenceConfig, object{"truncate_dim": 3.0}, "w4", "w4", 3},
		{"tokenizer_config.json", object{"tokenizer_class": "BertTokenizer", "do_lower_case": false}, "W4 w5", "unknown w5", 8},
		{"tokenizer_config.json", object{"truncation_side": "left"}, "w4 w5 w6 w7 w8", "w5 w6 w7 w8", 8},
	} {
		dir := sentenceModel(t)
		hubtest.Edit(t, dir, c.file, c.settings)
		m, notices := published(t, prepare.Use{Model: dir})
		_, inJob, err := started(t, dir, "columns: {text: text, other: text}")
		if err != nil || notices != "" {
			t.Fatal(c.settings, err, notices)
		}
		hubtest.Write(t, dir, "m.safetensors", string(fileOf(t, inJob)))
		saved := checked(model.Open(filepath.Join(dir, "m.safetensors"), model.Options{Threads: 1}))(t)
		defer saved.Close()
		folder, kept := exportedJSON(t, saved, c.file)
		exported, _ := published(t, prepare.Use{Model: folder})
		want := checked(plain.Predict(c.like, c.text))(t)
		for way, m := range map[string]*model.Model{"published": m, "model file": saved, "export": exported} {
			if got := checked(m.Predict(c.text))(t)[0].Values; !slices.Equal(got, want[0].Values[:c.size]) || slices.Equal(got, want[1].Values) {
				t.Errorf("%v, %s: %v, want %v", c.settings, way, got, want[0].Values[:c.size])
			}
		}
		for key, value := range c.settings {
			if key != "tokenizer_class" && !cmp.Equal(kept[key], value) { // the export has a class that follows tokenizer.json
				t.Errorf("the export has %s: %v, want %v", key, kept[key], value)
			}
		}
	}
}

func TestOtherSettingsOfAFolderAreNamed(t *testing.T) {
	llama := func(t *testing.T) string { return letterModel(t, "llama") }
	vit := func(t *testing.T) string { return hubtest.Folder(t, "vit") }
	for _, c := range []struct {
		folder   func(*testing.T) string
		file     string
		settings object
		want     string
	}{
		{sentenceModel, "config.json", object{"new_trick": false, "unset": nil}, "config.json sets new_trick, which"},
		{sentenceModel, "config.json", object{"architectures": []string{"BertForQuestionAnswering"}}, "BertForQuestionAnswering, and lockstep does not implement the head"},
		{sentenceModel, "sentence_bert_config.json", object{"modality_config": object{"message": object{"method": "forward"}}}, "sets modality_config.message, which"},
		{sentenceModel, "1_Pooling/config.json", object{"weights": 2}, "1_Pooling/config.json sets weights, which"},
		{sentenceModel, "tokenizer_config.json", object{"split_special_tokens": true, "add_prefix_space": true, "mask_token": "[MASK]", "sep_token": "[SEP]"},
			"sets add_prefix_space, mask_token, split_special_tokens, which"},
		{llama, "config.json", object{"rope_parameters": object{"rope_theta": 10000, "attention_factor": 2}}, "sets rope_parameters.attention_factor, which"},
		{llama, "generation_config.json", object{"repetition_penalty": 1.1, "temperature": 0.7}, "sets repetition_penalty, which"},
		{vit, "preprocessor_config.json", object{"do_flip_channel_order": true}, "sets do_flip_channel_order, which"},
	} {
		dir := c.folder(t)
		if _, notices := published(t, prepare.Use{Model: dir}); notices != "" {
			t.Errorf("before %v: %s", c.settings, notices)
		}
		hubtest.Edit(t, dir, c.file, c.settings)
		if _, notices := published(t, prepare.Use{Model: dir}); !strings.Contains(notices, c.want) {
			t.Errorf("%v: %q, want %q", c.settings, notices, c.want)
		}
	}
	dir := sentenceModel(t)
	hubtest.Edit(t, dir, "config.json", object{"new_trick": 1})
	if j, _, err := started(t, dir, "columns: {text: text, other: text}"); err != nil || !strings.Contains(strings.Join(j.Notes(), "\n"), "sets new_trick") {
		t.Errorf("a job is not warned: %v", err)
	}
}

func TestFoldersThatWouldRunOtherwiseAreRefused(t *testing.T) {
	crossEncoder := reranker(t, nil)
	hubtest.Write(t, crossEncoder, "modules.json", `[{"type": "Transformer"}]`)
	hubtest.Write(t, crossEncoder, sentenceConfig, `{"model_type": "CrossEncoder", "prompts": {"query": "w9 "}}`)
	for _, c := range []struct {
		dir, file string
		settings  object
		want      string
	}{
		{letterModel(t, "llama"), "adapter_config.json", object{"peft_type": "LORA"}, "the adapter has no adapter_model.safetensors"},
		{letterModel(t, "llama"), "config.json", object{"is_causal": false}, "is_causal: false is not implemented"},
		{sentenceModel(t), "config.json", object{"is_causal": true}, "is_causal: true is not implemented"},
		{sentenceModel(t), sentenceConfig, object{"default_prompt_name": "other"}, "prompts has no entry"},
		{crossEncoder, sentenceConfig, object{"default_prompt_name": "query"}, `default_prompt_name to null in the copy. Then put "w9 " before`},
	} {
		hubtest.Edit(t, c.dir, c.file, c.settings)
		if _, err := model.OpenPretrained(t.Context(), prepare.Use{Model: c.dir}, model.Options{}); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%v: %v, want %q", c.settings, err, c.want)
		}
	}
}

// transformers ties the head only if the file has none, or an equal one.
func TestOwnHeadOfATiedModelIsUsed(t *testing.T) {
	tensorsOf := func(factor float32, tied bool) (names []string, head float32) {
		dir := letterModel(t, "llama")
		hubtest.Edit(t, dir, "config.json", object{"tie_word_embeddings": tied})
		editTensors(t, dir, func(all []safetensors.Tensor) []safetensors.Tensor {
			w := all[slices.IndexFunc(all, func(w safetensors.Tensor) bool { return w.Name == "model.embed_tokens.weight" })]
			w.Name, w.F32 = "lm_head.weight", slices.Clone(w.F32)
			w.F32[len(w.F32)-1] *= factor
			return append(all, w)
		})
		m, _ := published(t, prepare.Use{Model: dir})
		hubtest.Write(t, dir, "m.safetensors", string(fileOf(t, m)))
		for _, w := range checked(model.ReadFile(filepath.Join(dir, "m.safetensors")))(t).Weights {
			if names = append(names, w.Name); w.Name == "lm_head.weight" {
				head = w.F32[len(w.F32)-1]
			}
		}
		return names, head
	}
	_, want := tensorsOf(2, false)
	if _, got := tensorsOf(2, true); got != want || want == 0 {
		t.Errorf("the head ends in %v, want %v", got, want)
	}
	if names, _ := tensorsOf(1, true); slices.Contains(names, "lm_head.weight") {
		t.Error("an equal head is not tied")
	}
}

func TestUntrainedEndTokenIsNamed(t *testing.T) {
	for _, c := range []struct {
		family, matrix, mode string
		warns                bool
	}{
		{"llama", "model.embed_tokens.weight", "lora", true}, {"llama3", "lm_head.weight", "lora", true},
		{"llama3", "lm_head.weight", "full", false}, {"llama3", "model.embed_tokens.weight", "lora", false},
	} {
		dir := letterModel(t, c.family)
		base, _ := published(t, prepare.Use{Model: dir})
		end := int(base.Data().Fit.Tokenizers[0].Loaded.Special().EOS)
		editTensors(t, dir, func(all []safetensors.Tensor) []safetensors.Tensor {
			w := all[slices.IndexFunc(all, func(w safetensors.Tensor) bool { return w.Name == c.matrix })]
			for i, n := 0, w.Shape[1]; i < 2*n; i++ { // the last two rows
				w.F32[len(w.F32)-2*n+i] = w.F32[end*n+i%n] * 1.001
			}
			return all
		})
		hubtest.Write(t, dir, "chat.jsonl", `{"prompt": "a", "completion": "b"}`)
		spec := checked(job.Decode("job.yaml", []byte("name: chat\ndata: chat.jsonl\nmodel: {pretrained: ., mode: "+c.mode+"}"), nil))(t)
		notes := strings.Join(checked(prepare.Outline(t.Context(), spec, dir))(t).Notes(), "\n")
		if warns := strings.Contains(notes, "the end token $ was not trained") && strings.Contains(notes, "those of 2 other tokens") && strings.Contains(notes, "model.mode=full"); warns != c.warns {
			t.Errorf("%+v: %s", c, notes)
		}
	}
}
