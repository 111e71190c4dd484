package modelcmd

import (
	"regexp"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/format/onnx/importer"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

func TestONNXExportNamesThePrompt(t *testing.T) {
	data := &shard.Manifest{Fit: shard.Fit{Tokenizers: []shard.Tokenizer{{}, {Prompt: "query: "}}}}
	if note := promptNote(nil, data); !strings.Contains(note, `put "query: " before`) {
		t.Errorf("the note is %q", note)
	}
	prompts := map[string]string{"query": "q: ", "document": "d: "}
	if note := promptNote(prompts, data); !strings.Contains(note, `"q: " before each query`) || !strings.Contains(note, `"d: " before each document`) {
		t.Errorf("with two prompts, the note is %q", note)
	}
}

func TestTrainingNotes(t *testing.T) {
	n := &importer.Network{Frozen: strings.Fields("a b c d e f g"), Untied: []importer.Untied{{Tensor: "w", Layers: [2]string{"encode", "decode"}}}}
	want := `^note: .* a, b, c, d, e and 2 more .*frozen.*remove .*lr_factor: 0\n` +
		`warning: .*encode and decode .*"w".*cannot be tied.*copies\n$`
	if got := trainingNotes(n); !regexp.MustCompile(want).MatchString(got) {
		t.Errorf("got %q, want %q", got, want)
	}
}
