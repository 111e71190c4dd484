package cli

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/randommodel"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
)

// enterFamily makes a new working directory with the folder "base" of a family, and a job that trains it on train.jsonl.
func enterFamily(t *testing.T, name string) {
	t.Chdir(t.TempDir())
	all := randommodel.Families()
	if err := all[slices.IndexFunc(all, func(f randommodel.Family) bool { return f.Name == name })].Write("base"); err != nil {
		t.Fatal(err)
	}
	write(t, "job.yaml", "name: tuned\ndata: train.jsonl\nmodel: base\n")
}

func TestFormattedChats(t *testing.T) {
	const (
		gemma3 = "<start_of_turn>user\na<end_of_turn>\n<start_of_turn>model\n"
		gemma4 = "<|turn>user\na<turn|>\n<|turn>model\n"
		qwen   = "<|im_start|>user\na<|im_end|>\n<|im_start|>assistant\n"
	)
	text := func(s string) string { return fmt.Sprintf(`{"text": %q}`, s) }
	for _, c := range []struct {
		family, record, rules, want string
		warns                       bool
	}{
		{"gemma3", text("<bos>" + gemma3 + "b<end_of_turn>\n"), "", "<bos>⟦" + gemma3 + "b<end_of_turn>⟧", true},
		{"gemma3", text(gemma3 + "b"), "", "<bos>⟦" + gemma3 + "b<end_of_turn>⟧", true},
		{"gemma3", text(gemma3 + "b<end_of_turn>\n"), "3", "<bos>⟦" + gemma3 + "b<end_of_turn>\n<eos>⟧", false},
		{"gemma3", text("model\n"), "", "<bos>⟦model\n<eos>⟧", false},
		{"gemma4", text(gemma4 + "b<turn|>\n"), "", "<bos>⟦" + gemma4 + "b<turn|>⟧", true}, // its tokenizer adds no start token
		{"qwen3", text(qwen + "b<|im_end|>\n"), "", "<|im_start|>⟦" + qwen[len("<|im_start|>"):] + "b<|im_end|>⟧", true},
		{"qwen3", fmt.Sprintf(`{"prompt": %q, "completion": "b<|im_end|>\n"}`, qwen), "", qwen + "⟦b<|im_end|>⟧", false},
	} {
		enterFamily(t, c.family)
		write(t, "train.jsonl", c.record+"\n")
		args := []string{"data", "job.yaml"}
		if c.rules != "" {
			args = append(args, "--set", "data.rules="+c.rules)
		}
		got := ""
		for _, piece := range typedJSON[struct{ Sample []dataset.Piece }](t, args...).Sample {
			got += map[bool]string{false: piece.Text, true: "⟦" + piece.Text + "⟧"}[piece.Loss]
		}
		if out, _ := typed(t, args...); got != c.want || strings.Contains(out, "without answer masks") != c.warns {
			t.Errorf("%s: trains on %q, want %q, and a warning: %v\n%s", c.record, got, c.want, c.warns, out)
		}
	}
}

// predict answers a formatted chat as it answers its messages.
func TestFormattedPrompts(t *testing.T) {
	enterFamily(t, "gemma4")
	const ask = `<|turn>user\na<turn|>\n<|turn>model\n`
	write(t, "new.jsonl", `{"prompt": "a"}`+"\n"+`{"text": "`+ask+`b<turn|>\n"}`+"\n"+`{"prompt": "`+ask+`<|channel>thought\n<channel|>"}`+"\n"+`{"prompt": "another"}`+"\n")
	out, err := typed(t, "predict", "base", "--records", "new.jsonl", "--length", "30")
	var answers []string
	for line := range strings.Lines(out) {
		if after, ok := strings.CutPrefix(line, "line "); ok {
			answers = append(answers, after[1:])
		}
	}
	if err != nil || len(answers) != 4 || answers[1] != answers[0] || answers[2] != answers[0] || answers[3] == answers[0] {
		t.Errorf("%v\n%s", err, out)
	}
}

func TestATokenWithoutAnEmbedding(t *testing.T) {
	enterFamily(t, "gemma3")
	const want = "has the special token <image_soft_token>, for which the model has no embedding"
	for _, record := range []string{conversation("<image_soft_token>", "b"), `{"text": "a <image_soft_token>"}` + "\n"} {
		write(t, "train.jsonl", conversation("a", "b")+record)
		if _, err := typed(t, "validate", "job.yaml"); err == nil || !strings.Contains(err.Error(), "line 2: "+want) {
			t.Errorf("validate: %v", err)
		}
		if out, _ := typed(t, "predict", "base", "--records", "train.jsonl", "--length", "1"); !strings.Contains(out, want) || !strings.Contains(out, "line 1 ") {
			t.Errorf("predict: %s", out)
		}
	}
	write(t, "t.csv", "text,y\na,1\nb <image_soft_token>,2\n")
	write(t, "job.yaml", "name: tuned\ndata: {format: csv, train: t.csv, target: y, columns: {text: text}}\nmodel: base\n")
	if _, err := typed(t, "validate", "job.yaml"); err == nil || !strings.Contains(err.Error(), "line 3: the text "+want) {
		t.Errorf("a table: %v", err)
	}
}

func TestATableOfChatsBesideJSON(t *testing.T) {
	enterFamily(t, "qwen3")
	write(t, "train.jsonl", conversation("a", "b"))
	write(t, "test.csv", "prompt,completion\na,b\nc,d\n")
	write(t, "job.yaml", "name: tuned\ndata: {format: language, train: train.jsonl, test: test.csv}\nmodel: base\n")
	if out, err := typed(t, "eval", "--job", "job.yaml", "--answers", "0"); err != nil || !strings.Contains(out, "2 test records") {
		t.Errorf("%v\n%s", err, out)
	}
}
