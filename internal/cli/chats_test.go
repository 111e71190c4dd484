package cli

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/testing/randommodel"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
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

const askedInChatML = "<|im_start|>user\na<|im_end|>\n<|im_start|>assistant\n"

func textRecord(s string) string { return fmt.Sprintf(`{"text": %q}`, s) }

func TestFormattedChats(t *testing.T) {
	tier.From(t, tier.CI)
	const (
		gemma3 = "<start_of_turn>user\na<end_of_turn>\n<start_of_turn>model\n"
		gemma4 = "<|turn>user\na<turn|>\n<|turn>model\n"
		phi4   = "<|im_start|>user<|im_sep|>a<|im_end|><|im_start|>assistant<|im_sep|>"
		qwen   = askedInChatML
		asked  = "<|im_start|>user\na<|im_end|>\n"
	)
	text := textRecord
	pair := func(prompt, completion string) string {
		return fmt.Sprintf(`{"prompt": %q, "completion": %q}`, prompt, completion)
	}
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
		{"qwen3", pair(asked, "<|im_start|>assistant\nb<|im_end|>\n"), "", qwen + "⟦b<|im_end|>⟧", false},
		{"qwen3", pair(asked, "b"), "", qwen + "⟦b<|im_end|>⟧", false},
		{"phi4", pair("a", "b<|im_end|>\n<|endoftext|>"), "", phi4 + "⟦b<|im_end|>⟧", false},
		{"phi4", pair("a", "b<|im_end|>"), "3", phi4 + "⟦b<|im_end|><|im_end|>⟧", false},
		{"gemma3", text(gemma3 + "b<end_of_turn>\n<eos>"), "", "<bos>⟦" + gemma3 + "b<end_of_turn>⟧", true},
		{"gemma3", text(gemma3 + "b<end_of_turn>\n<start_of_turn>model\n"), "", "<bos>⟦" + gemma3 + "b<end_of_turn>⟧", true},
		{"smollm2", text(qwen + "b<|im_end|>\n<|endoftext|>"), "", "<|im_start|>⟦" + qwen[len("<|im_start|>"):] + "b<|im_end|>⟧", true},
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
		if out, _ := typed(t, args...); got != c.want || strings.Contains(out, "trained on the prompts too") != c.warns {
			t.Errorf("%s: trains on %q, want %q, and a warning: %v\n%s", c.record, got, c.want, c.warns, out)
		}
	}
}

func TestFormattedChatsThatPromptsWillNotMatch(t *testing.T) {
	tier.From(t, tier.CI)
	const other, closed = "the markup of", "use `data.enable_thinking: true`"
	for _, c := range []struct{ family, text, want string }{
		{"qwen3", askedInChatML + "b", ""},
		{"smollm2", askedInChatML + "b", ""},
		{"qwen2.5", "<|im_start|>system\ns<|im_end|>\n" + askedInChatML + "b", ""},
		{"qwen3", strings.ReplaceAll(askedInChatML, "\n", "\r\n") + "b", other},
		{"qwen3", strings.ReplaceAll(askedInChatML, ">\n", ">") + "b", other},
		{"llama3.1", "<|start_header_id|>user<|end_header_id|>\n\na<|eot_id|><|start_header_id|>assistant<|end_header_id|>\n\nb", other},
		{"qwen3.5-small", askedInChatML + "b", other},
		{"qwen3.5-small", askedInChatML + "<think>\n\n</think>\n\nb", ""},
		{"qwen3.5-small", askedInChatML + "<think>\nhm\n</think>\n\nb", closed},
		{"qwen3.5", askedInChatML + "<think>\nhm\n</think>\n\nb", ""},
	} {
		enterFamily(t, c.family)
		write(t, "train.jsonl", textRecord(c.text)+"\n")
		out, err := typed(t, "data", "job.yaml")
		if err != nil || !strings.Contains(out, "trained on the prompts too") || strings.Contains(out, other) != (c.want == other) || strings.Contains(out, closed) != (c.want == closed) {
			t.Errorf("%s, %q: want the warning %q: %v\n%s", c.family, c.text, c.want, err, out)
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
	if _, err := typed(t, "generate", "base", "--prompt", "<image_soft_token>"); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("generate: %v", err)
	}
	write(t, "t.csv", "text,y\na,1\nb <image_soft_token>,2\n")
	write(t, "job.yaml", "name: tuned\ndata: {format: csv, train: t.csv, target: y, columns: {text: text}}\nmodel: base\n")
	if _, err := typed(t, "validate", "job.yaml"); err == nil || !strings.Contains(err.Error(), "line 3: the text "+want) {
		t.Errorf("a table: %v", err)
	}
}

func TestNewRecordsOfALanguageModel(t *testing.T) {
	enterFamily(t, "qwen3")
	write(t, "p.txt", "a\n\nb\n\nc\n")
	if out, err := typed(t, "predict", "base", "--records", "p.txt", "--length", "1"); err != nil || strings.Count(out, "empty lines are skipped") != 1 {
		t.Errorf("an empty line: %v\n%s", err, out)
	}
	write(t, "texts.csv", "text\na b\nc d\n")
	if out, err := typed(t, "eval", "base", "--records", "texts.csv"); err != nil || !strings.Contains(out, "2 new records") {
		t.Errorf("texts: %v\n%s", err, out)
	}
	write(t, "prompts.csv", "prompt\na\nb\n")
	if _, err := typed(t, "eval", "base", "--records", "prompts.csv"); err == nil || !strings.Contains(err.Error(), "lockstep predict") {
		t.Errorf("prompts: %v", err)
	}
	write(t, "mixed.jsonl", strings.Repeat(textRecord("a b")+"\n", 40)+strings.Repeat(conversation("a", "b"), 3))
	if out, err := typed(t, "eval", "base", "--records", "mixed.jsonl", "--answers", "2", "--length", "1"); err != nil || !strings.Contains(out, "2 of the 3 records") || !strings.Contains(out, "2 answers") {
		t.Errorf("texts among conversations: %v\n%s", err, out)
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

func TestMaskedAnswersAreCountedAndHaveNoLoss(t *testing.T) {
	enterFamily(t, "qwen3")
	run := func(line string) string {
		t.Helper()
		out, err := typed(t, strings.Fields(line)...)
		if err != nil {
			t.Fatalf("%s: %v\n%s", line, err, out)
		}
		return out
	}
	const chat = `{"messages": [{"role": "user", "content": "a"}, {"role": "assistant", "content": "b c", %s}, {"role": "user", "content": "a"}, {"role": "assistant", "content": "d"}]}` + "\n"
	write(t, "train.jsonl", strings.Repeat(conversation("a", "b"), 2))
	write(t, "marked.jsonl", strings.Repeat(fmt.Sprintf(chat, `"train": false`), 2))
	write(t, "weighted.jsonl", strings.Repeat(fmt.Sprintf(chat, `"weight": 0`), 2))

	const eval = "eval base --answers 0 --records "
	if got, want := run(eval+"marked.jsonl"), run(eval+"weighted.jsonl"); got != strings.ReplaceAll(want, "weighted", "marked") {
		t.Errorf("a published model scores\n%s\nwant\n%s", got, want)
	}

	run("train job.yaml --set steps=1 --out old.safetensors")
	for _, line := range []string{
		"data job.yaml",
		"validate job.yaml",
		"validate job.yaml --set model=old.safetensors",
		"validate job.yaml --set start.weights=old.safetensors",
	} {
		out := run(line + " --set data=marked.jsonl")
		if !strings.Contains(out, `2 answers masked by "train"`) || strings.Contains(out, "was trained with") {
			t.Errorf("%s:\n%s", line, out)
		}
	}
	if out := run("validate job.yaml --set model=old.safetensors --set data=marked.jsonl --set data.rules=5"); !strings.Contains(out, "uses an older version of the parsing rules") {
		t.Errorf("rules 5:\n%s", out)
	}
}

func TestValidateShowsWhetherAJobSharesItsPrompt(t *testing.T) {
	enterFamily(t, "qwen3")
	write(t, "train.jsonl", conversation("a", "b")+conversation("b", "a"))
	for _, shares := range []string{"true", "false"} {
		if out := typedLine(t, "validate job.yaml --set shared_prefix="+shares); !strings.Contains(out, "\n  shared_prefix: "+shares+"\n") {
			t.Errorf("want shared_prefix: %s in\n%s", shares, out)
		}
	}
}
