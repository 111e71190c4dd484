// Package hubtest provides tiny pretrained models and a mock of the Hugging Face Hub, so that
// tests need no network. The models have random weights and a few thousand parameters, so a test
// that fine-tunes one takes milliseconds.
package hubtest

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// Commit is the commit hash that the mock Hub reports for every model.
const Commit = "0123456789abcdef0123456789abcdef01234567"

// Folder copies a tiny model from internal/models/pretrained/testdata into a temporary folder, adds a BERT-style
// tokenizer, and returns the folder. The vocabulary is [PAD], [UNK], [CLS], [SEP], and the words w4 to w39, where word
// wN has the id N. Call Folder before changing the working directory.
func Folder(t testing.TB, family string) string {
	t.Helper()
	dir, models := t.TempDir(), "internal/models/pretrained/testdata"
	for range 8 { // Search the parent directories up to the root of the module.
		if _, err := os.Stat(models); err != nil {
			models = filepath.Join("..", models)
		}
	}
	if err := os.CopyFS(dir, os.DirFS(filepath.Join(models, family))); err != nil {
		t.Fatal(err)
	}
	vocabulary, added := map[string]int{}, []any{}
	for id, token := range []string{"[PAD]", "[UNK]", "[CLS]", "[SEP]"} {
		vocabulary[token], added = id, append(added, map[string]any{"id": id, "content": token, "special": true})
	}
	for id := 4; id < 40; id++ {
		vocabulary[fmt.Sprint("w", id)] = id
	}
	Edit(t, dir, "tokenizer.json", map[string]any{
		"added_tokens":   added,
		"pre_tokenizer":  map[string]any{"type": "BertPreTokenizer"},
		"post_processor": map[string]any{"type": "BertProcessing", "cls": []any{"[CLS]", 2}, "sep": []any{"[SEP]", 3}},
		"model":          map[string]any{"type": "WordPiece", "unk_token": "[UNK]", "continuing_subword_prefix": "##", "max_input_chars_per_word": 100, "vocab": vocabulary},
	})
	return dir
}

// Edit sets top-level fields in the JSON file dir/name. It creates the file if necessary.
func Edit(t testing.TB, dir, name string, fields map[string]any) {
	t.Helper()
	object := map[string]any{}
	if text, err := os.ReadFile(filepath.Join(dir, name)); err == nil {
		if err := json.Unmarshal(text, &object); err != nil {
			t.Fatal(err)
		}
	}
	for key, value := range fields {
		object[key] = value
	}
	text, err := json.Marshal(object)
	if err != nil {
		t.Fatal(err)
	}
	Write(t, dir, name, string(text))
}

// Write writes the file dir/name, and creates its parent directories.
func Write(t testing.TB, dir, name, content string) {
	t.Helper()
	path := filepath.Join(dir, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o777); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(content), 0o666); err != nil {
		t.Fatal(err)
	}
}

// Serve runs a mock Hugging Face Hub until the test ends. models maps each repository name (owner/name) to a folder.
// Serve sets the environment variables so that clients use the mock and an empty cache.
func Serve(t testing.TB, models map[string]string) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		repo, rest, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/resolve/")
		_, name, _ := strings.Cut(rest, "/")
		if models[repo] == "" {
			w.Header().Set("X-Error-Code", "RepoNotFound")
			http.NotFound(w, r)
			return
		}
		w.Header().Set("X-Repo-Commit", Commit)
		content, err := os.ReadFile(filepath.Join(models[repo], name))
		if err != nil {
			w.Header().Set("X-Error-Code", "EntryNotFound")
			http.NotFound(w, r)
			return
		}
		w.Header().Set("Etag", fmt.Sprintf(`"%x"`, sha256.Sum256(content)))
		http.ServeContent(w, r, name, time.Time{}, bytes.NewReader(content))
	}))
	t.Cleanup(server.Close)
	t.Setenv("HF_ENDPOINT", server.URL)
	t.Setenv("HF_TOKEN", "test")
	t.Setenv("HF_HUB_OFFLINE", "0") // This also overrides TRANSFORMERS_OFFLINE.
	NewCache(t)
}

// NewCache sets HF_HUB_CACHE to an empty directory for the rest of the test.
func NewCache(t testing.TB) { t.Setenv("HF_HUB_CACHE", t.TempDir()) }

// Texts returns a CSV table of n rows with the columns text, other, category and score. The category and the score are
// determined by the first word of the text.
func Texts(n int) string {
	table := []byte("text,other,category,score\n")
	for i := range n {
		table = fmt.Appendf(table, "w%d%s,w%d,%s,%d\n", 4+i%3, strings.Repeat(fmt.Sprint(" w", 10+i%7), i%4), 20+i%5, []string{"red", "green", "blue"}[i%3], 10*(i%3))
	}
	return string(table)
}
