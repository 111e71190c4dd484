package prepare

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
)

// Each word gets the row that the vocabulary file gives it, whatever its frequency in the data.
func TestForeignEmbedding(t *testing.T) {
	var file bytes.Buffer
	if err := safetensors.Write(&file, []safetensors.Tensor{{Name: "words.weight", Shape: []int{4, 1}, F32: []float32{10, 11, 12, 13}}}, nil); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name, vocabulary, more string
		want                   map[string]float32
		message                string
	}{
		{name: "", message: "name the vocabulary file in start.vocabulary"},
		{name: "v.txt", vocabulary: "good\r\n[UNK]\r\nbad\r\n[PAD]\r\n", want: map[string]float32{"<pad>": 13, "<unknown>": 11, "good": 10, "bad": 12}},
		{name: "v.json", vocabulary: `{"bad": 3, "good": 2, "<unk>": 0, "<pad>": 1}`, more: " new",
			want: map[string]float32{"<pad>": 11, "<unknown>": 10, "good": 12, "bad": 13, "new": 10}},
		{name: "v.txt", vocabulary: "a\nb\ngood\nc", want: map[string]float32{"<pad>": 0, "<unknown>": 0, "a": 10, "b": 11, "good": 12, "c": 13, "bad": 0}},
		{name: "v.txt", vocabulary: "good\nbad\n", message: "v.txt has 2 tokens, but words.weight has shape (4, 1)"},
		{name: "v.txt", vocabulary: "a\nb\na\nc\n", message: `lists "a" twice`},
		{name: "v.json", vocabulary: `{"a": 0, "b": 5}`, message: "numbered from 0 to 1"},
	} {
		root, start := t.TempDir(), []string{"start.weights=w.safetensors"}
		files := map[string]string{"w.safetensors": file.String(), "t.csv": "text,kind\nbad bad,no\ngood" + c.more + ",yes\n"}
		if c.name != "" {
			files[c.name], start = c.vocabulary, append(start, "start.vocabulary="+c.name)
		}
		for name, text := range files {
			if err := os.WriteFile(filepath.Join(root, name), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		j, err := New(t.Context(), continuedJob(t, "text: text", "[{embedding: {dim: 1, name: words}}, flatten, {dense: 2}]", start...), root)
		if err != nil {
			if c.message == "" || !strings.Contains(err.Error(), c.message) {
				t.Errorf("%q: error %v, want %q", c.vocabulary, err, c.message)
			}
			continue
		}
		if notes := strings.Join(j.Notes(), "\n"); !strings.Contains(notes, c.message) || c.name != "" && j.Start.Warning() != "" {
			t.Errorf("%q: notes %q, want %q", c.vocabulary, notes, c.message)
		}
		if c.want == nil {
			continue
		}
		got := map[string]float32{}
		for i, row := range firstWeights(t, j)["words.weight"].F32 {
			got[j.Train.Manifest.Fit.Vocabulary[i]] = row
		}
		if diff := cmp.Diff(c.want, got); diff != "" {
			t.Errorf("%q: rows (-want +got):\n%s", c.vocabulary, diff)
		}
	}
}
