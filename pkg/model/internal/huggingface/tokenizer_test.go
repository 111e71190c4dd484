package huggingface

import (
	"bytes"
	"encoding/json"
	"flag"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
	"github.com/lockstep-ml/lockstep/internal/tokenizer"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

var tokenizersDir = flag.String("tokenizers", "", "the folder of testdata/check_tokenizers.py")

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// exportInputs writes the tokenizer's files of an export for a task into dir, and returns the note.
func exportInputs(t *testing.T, dir string, tok *tokenizer.Tokenizer, config object, task string) string {
	t.Helper()
	e := &export{Model: Model{Job: &job.Spec{}, Fit: shard.Fit{Tokenizers: []shard.Tokenizer{{Loaded: tok, Length: 512}}}, Adapter: task == "adapter"},
		net: &pretrained.Network{}, config: config, files: map[string]func(io.Writer) error{}}
	if e.entry.PerToken = task == "tags"; task == "language" || task == "adapter" {
		e.entry.Output = pretrained.Tokens
	}
	check(t, e.addInputs())
	e.addJSON(e.configFile(), config)
	check(t, os.MkdirAll(dir, 0o755))
	for name, write := range e.files {
		check(t, atomicfile.Write(filepath.Join(dir, name), write))
	}
	return strings.Join(e.notes, "\n")
}

const byteLevel = `{"added_tokens": [{"id": 2, "content": "<|endoftext|>", "special": true}], "pre_tokenizer": {"type": "ByteLevel", "add_prefix_space": false},
	"model": {"type": "BPE", "vocab": {"Ġ": 0, "e": 1}, "merges": []}}`

// tokenizer.json alone must give the ids of training, and tokenizer_config.json must leave it as it is.
func TestExportedTokenizerIsThatOfTraining(t *testing.T) {
	for _, c := range []struct{ task, kind, settings, note string }{
		{"language", "llama", `{"tokenizer_class": "GPT2Tokenizer", "split_special_tokens": true, "added_tokens_decoder": {"1": {"content": "e"}}}`, ""},
		{"adapter", "qwen2", `{}`, ""},
		{"classes", "gpt2", `{"add_prefix_space": true, "auto_map": {}}`, ""},
		{"tags", "modernbert", `{}`, "is_split_into_words"},
		{"language", "qwen2", `{}`, "Qwen's rules"},
		{"language", "llama", `{"additional_special_tokens": ["<x>", "<|endoftext|>"]}`, `contain ["<x>"]`},
	} {
		tok, err := tokenizer.FromFiles(map[string]string{tokenizer.File: byteLevel, tokenizerConfig: c.settings})
		check(t, err)
		dir := t.TempDir()
		if note := exportInputs(t, dir, tok, object{"model_type": c.kind}, c.task); !strings.Contains(note, c.note) || (note == "") != (c.note == "") {
			t.Errorf("%v: the note is %q", c, note)
		}
		file, err := os.ReadFile(filepath.Join(dir, tokenizer.File))
		check(t, err)
		exported, err := tokenizer.Parse(file)
		check(t, err)
		want := tok.Encode("e", tokenizer.Options{}).IDs
		if c.task == "tags" {
			want, _ = tok.EncodeWords([]string{"e"})
		}
		if got := exported.Encode("e", tokenizer.Options{}).IDs; !slices.Equal(got, want) {
			t.Errorf("%v: the ids are %v, want %v", c, got, want)
		}
		var s object
		readJSON(t, filepath.Join(dir, tokenizerConfig), &s)
		if added := s["added_tokens_decoder"].(object); s["tokenizer_class"] != genericTokenizer || s["add_prefix_space"] != (c.task == "tags") || s["eos_token"] != "<|endoftext|>" ||
			s["split_special_tokens"] != nil || s["auto_map"] != nil || len(added) != 1 || added["2"] == nil {
			t.Errorf("%v: the settings are %v", c, s)
		}
	}
}

func TestPostProcessorFromAVocabularyStaysThatOfBERT(t *testing.T) {
	tok, err := tokenizer.Load(fstest.MapFS{"vocab.txt": {Data: []byte("[UNK]\n[CLS]\n[SEP]\n[PAD]\n[MASK]\n")}, "config.json": {Data: []byte(`{"model_type": "bert"}`)}})
	check(t, err)
	dir := t.TempDir()
	exportInputs(t, dir, tok, object{}, "classes")
	var file tokenizerFile
	readJSON(t, filepath.Join(dir, tokenizer.File), &file)
	if got := slices.Sorted(maps.Keys(file.section("post_processor"))); !slices.Equal(got, []string{"cls", "sep", "type"}) {
		t.Errorf("the post-processor has the fields %v", got)
	}
}

func readJSON(t *testing.T, path string, into any) {
	t.Helper()
	text, err := os.ReadFile(path)
	check(t, err)
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber() // transformers tells 2.0 from 2
	check(t, decoder.Decode(into))
}

// TestWritePublishedTokenizers exports each folder NAME/base for each task, and writes the ids of training beside it.
func TestWritePublishedTokenizers(t *testing.T) {
	if *tokenizersDir == "" {
		t.Skip("testdata/check_tokenizers.py runs it")
	}
	var texts []string
	readJSON(t, filepath.Join(*tokenizersDir, "texts.json"), &texts)
	bases, err := filepath.Glob(filepath.Join(*tokenizersDir, "*", "base"))
	check(t, err)
	for _, base := range bases {
		tok, err := tokenizer.Load(os.DirFS(base))
		check(t, err)
		ids, notes := map[string][][]int32{}, map[string]string{}
		for i, text := range texts {
			words, _ := tok.EncodeWords(strings.Split(text, " "))
			pair := tok.EncodePair(texts[(i+1)%len(texts)], text, tokenizer.Options{})
			for form, got := range map[string][]int32{"text": tok.Encode(text, tokenizer.Options{}).IDs, "words": words, "pair": pair.IDs, "types": pair.TypeIDs} {
				ids[form] = append(ids[form], append([]int32{}, got...))
			}
		}
		for _, task := range []string{"language", "adapter", "classes", "tags"} {
			var config object
			readJSON(t, filepath.Join(base, "config.json"), &config)
			notes[task] = exportInputs(t, filepath.Join(filepath.Dir(base), task), tok, config, task)
		}
		expected, err := json.Marshal(object{"ids": ids, "notes": notes})
		check(t, err)
		check(t, os.WriteFile(filepath.Join(base, "../expected.json"), expected, 0o600))
	}
}
