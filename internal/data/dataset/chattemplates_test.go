package dataset

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/internal/tokenizer"
)

// texts is records for a tokenizer whose tokens may be parts of characters.
func (d languageData) texts(t *testing.T) (texts []string) {
	t.Helper()
	tok := d.spec.Tokenizers()[0].Loaded
	for _, r := range d.sequences(t) {
		var text string
		for from, to := 0, 1; from < len(r.IDs); to++ {
			if to < len(r.IDs) && r.Mask[to] == r.Mask[from] {
				continue
			}
			if piece := tok.Decode(r.IDs[from:to], false); r.Mask[from] == '1' {
				text += "⟦" + piece + "⟧"
			} else {
				text += piece
			}
			from = to
		}
		texts = append(texts, text)
	}
	return texts
}

func TestDroppedToolsAreRefusedAndChatMLWritesThem(t *testing.T) {
	g := readChatGolden(t)
	const result = `{"messages": [{"role": "user", "content": "a"}, {"role": "tool", "content": "b"}, {"role": "assistant", "content": "c"}]}`
	const call = `{"prompt": "a", "completion": [{"role": "assistant", "content": "I call f", "tool_calls": [{"name": "f"}]}]}`
	for _, c := range []struct{ template, content, want string }{
		{"smollm2", chatFile(t, "tools-unused.jsonl"), "the tools,"},
		{"smollm2", call, "the tool calls,"},
		{"smollm3", chatFile(t, "tools.jsonl"), "the tool calls,"},
		{"gemma3", chatFile(t, "tools-unused.jsonl"), "the tools,"},
		{"gemma3", result, "must alternate"},
		{"mistral", call, "the tool calls,"},
		{"llama3_1", chatFile(t, "parallel-calls.jsonl"), "single tool-calls"},
		{"deepseek_r1_distill", chatFile(t, "tools.jsonl"), "the tools,"},
	} {
		d, o := g.data(t, c.template, "a.jsonl", c.content)
		if _, err := BuildAll(t.Context(), d.spec, d.root); err == nil || !strings.Contains(err.Error(), c.want) || !strings.Contains(err.Error(), "data.template=chatml") {
			t.Errorf("%s: %v, want %s", c.template, err, c.want)
		}
		o.Template = "chatml"
		if texts := d.texts(t); !strings.Contains(texts[0], "<tool") {
			t.Errorf("%s with chatml: %q", c.template, texts)
		}
	}
}

func TestChatMLEqualsQwen(t *testing.T) {
	g := readChatGolden(t)
	content := strings.ReplaceAll(chatFile(t, "parallel-calls.jsonl")+chatFile(t, "sharegpt-tools.jsonl"), `{"tools"`, `{"system": "s", "tools"`)
	d, o := g.data(t, "qwen2_5", "a.jsonl", content+chatFile(t, "sharegpt.jsonl"))
	want := d.texts(t)
	if o.Template = "chatml"; !cmp.Equal(want, d.texts(t)) {
		t.Error(cmp.Diff(want, d.texts(t)))
	}
	// This tokenizer begins texts with ^, and has no <|im_end|>. Its unknown token is _.
	got, _, _ := newLanguageData(t, "a.jsonl", `{"prompt": "a", "completion": "b"}`, 64, "chatml").records(t)
	if want := "^__im_start__user\na$\n__im_start__assistant\n[b$]"; got[0] != want {
		t.Errorf("got %q, want %q", got[0], want)
	}
}

// Each answer follows exactly the prompt that generation uses, where TRL would train on another text.
func TestAnswersFollowAPromptThatDiffers(t *testing.T) {
	tier.Compute(t)
	const (
		plain  = `{"prompt": "q", "completion": "a"}`
		thinks = `{"prompt": "q", "completion": [{"role": "assistant", "reasoning_content": "r", "content": "a"}]}`
		end    = "<｜end▁of▁sentence｜>⟧"
		// As Mistral 7B v0.3 does, it writes the system message only into a last message of the user.
		systemLast = `{% for m in messages[1:] %}{% if m.role == 'user' %}[INST] {{ messages[0].content + ' ' if loop.last }}{{ m.content }}[/INST]` +
			`{% else %} {{ m.content }}</s>{% endif %}{% endfor %}`
	)
	g := readChatGolden(t)
	for _, c := range tier.Sample(t, tier.CI, 3, []struct {
		model, template, content string
		arguments                map[string]any
		want                     string // the end of the record
	}{
		{"deepseek_r1_distill", "", plain, nil, "q<｜Assistant｜><think>\n⟦\n</think>\n\na" + end},
		{"deepseek_r1_distill", "", thinks, nil, "q<｜Assistant｜><think>\n⟦r\n</think>\n\na" + end},
		{"deepseek_r1_distill_v2", "", thinks, nil, "q<｜Assistant｜>⟦<think>\nr\n</think>\n\na" + end},
		{"smollm3", "", thinks, nil, "assistant\n⟦<think>\nr\n</think>\n\na<|im_end|>⟧"},
		{"smollm3", "", thinks, map[string]any{"enable_thinking": false}, "assistant\n<think>\n\n</think>\n⟦a<|im_end|>⟧"},
		{"qwen3", "", thinks, map[string]any{"enable_thinking": false}, "assistant\n<think>\n\n</think>\n\n⟦a<|im_end|>⟧"},
		{"llama3_1", "", plain, map[string]any{"date_string": `1 "May"`}, `1 "May"` + "\n\n<|eot_id|><|start_header_id|>user<|end_header_id|>\n\nq<|eot_id|><|start_header_id|>assistant<|end_header_id|>\n\n⟦a<|eot_id|>⟧"},
		{"smollm2", "chatml", thinks, nil, "assistant\n⟦<think>\nr\n</think>\n\na<|im_end|>⟧"},
		{"smollm2", "chatml", `{"prompt": "q", "completion": [{"role": "assistant", "content": [{"type": "reasoning", "value": "r"}, {"type": "tool_call", "value": "{\"name\": \"f\"}"}]}]}`,
			nil, "⟦<think>\nr\n</think>\n\n<tool_call>\n" + `{"name": "f", "arguments": {}}` + "\n</tool_call><|im_end|>⟧"},
		{"mistral", systemLast, `{"system": "s", "prompt": "q", "completion": "a"}`, nil, "[INST] s q[/INST]⟦ a</s>⟧"},
	}) {
		d, o := g.data(t, c.model, "a.jsonl", c.content)
		o.Template, o.TemplateArguments = c.template, c.arguments
		got := d.texts(t)[0]
		_, m, _ := d.batch(t)
		p, err := o.Prompter(m)
		if err != nil {
			t.Fatal(err)
		}
		messages := []tokenizer.Message{{Role: "system", Content: m.Fit.System}, {Role: "user", Content: "q"}}
		if m.Fit.System == "" {
			messages = messages[1:]
		}
		prompt, err := p.Conversation(messages)
		if !strings.HasSuffix(got, c.want) || !strings.HasPrefix(got, p.Tokenizer().Decode(prompt, false)+"⟦") || err != nil {
			t.Errorf("%s, %s: got %q, want %q after %q, %v", c.model, c.content, got, c.want, p.Tokenizer().Decode(prompt, false), err)
		}
	}
}

func TestPrompterTakesToolsAndTheArgumentsOfTraining(t *testing.T) {
	g := readChatGolden(t)
	prompt := func(model string, tools, arguments tokenizer.JSON) (string, error) {
		d, o := g.data(t, model, "a.jsonl", chatFile(t, "no-thinking.jsonl"))
		_, m, _ := d.batch(t)
		p, err := o.Prompter(m)
		if err == nil {
			p, err = p.With(tools, arguments)
		}
		if err != nil {
			t.Fatal(err)
		}
		ids, err := p.Conversation([]tokenizer.Message{{Role: "user", Content: "q"}})
		return p.Tokenizer().Decode(ids, false), err
	}
	if text, err := prompt("qwen3", `[{"name":"f"}]`, ""); !strings.Contains(text, `{"name": "f"}`) || !strings.HasSuffix(text, "</think>\n\n") {
		t.Errorf("%q, %v", text, err)
	}
	if text, err := prompt("qwen3", "", `{"enable_thinking": true}`); !strings.HasSuffix(text, "assistant\n") {
		t.Errorf("%q, %v", text, err)
	}
	if _, err := prompt("smollm2", `[{"name":"f"}]`, ""); !errors.Is(err, tokenizer.ErrToolsDropped) {
		t.Error(err)
	}
}

func TestWhatATemplateIgnoresIsNamed(t *testing.T) {
	g := readChatGolden(t)
	d, o := g.data(t, "smollm2", "a.json", asArray(t, chatFile(t, "reasoning.jsonl")+chatFile(t, "no-thinking.jsonl")))
	_, _, seen := d.batch(t)
	const want = `record 0: some keys are ignored in 4 records (this is the first): "messages[].reasoning_content", "chat_template_kwargs.enable_thinking"`
	if w := seen.Warnings; len(w) != 1 || w[0].Line != 2 || !strings.Contains(w[0].Message, want) {
		t.Errorf("warnings %v, want %s", w, want)
	}
	o.TemplateArguments = map[string]any{"enable_thinking": false}
	if _, err := BuildAll(t.Context(), d.spec, d.root); err == nil || !strings.Contains(err.Error(), "data.template_arguments.enable_thinking") {
		t.Error(err)
	}
}

func TestFormsOfConversations(t *testing.T) {
	const one, two = "^?a$\n![b$]", "^?c$\n!d$\n?a$\n![b$]"
	for line, want := range map[string]string{
		`{"instruction": "a", "context": "c", "response": "b"}`:                                                                                                                         "^?a\nc$\n![b$]",
		`{"instruction": "a", "output": "b", "history": [["c", "d"]], "system": "s"}`:                                                                                                   "^#s$\n?c$\n![d$]\n?a$\n![b$]",
		`{"instruction": "a", "output": "b", "prompt": "c"}`:                                                                                                                            one,
		`{"instruction": "a", "output": "b", "text": "c"}`:                                                                                                                              "^[c$]", // as released
		`{"prompt": "a", "completion": "b", "chosen": "c", "rejected": "d", "tools": "", "images": ["a.png"]}`:                                                                          one,
		`{"conversations": "[{\"from\": \"human\", \"value\": \"a\"}, {\"from\": \"gpt\", \"value\": \"b\"}]"}`:                                                                         one,
		`{"prompt": [{"role": "user", "content": [{"type": "text", "text": "a"}, {"type": "text", "text": "c"}]}], "completion": "b"}`:                                                  "^?a\nc$\n![b$]",
		`{"messages": [{"role": "user", "content": "c"}, {"role": "assistant", "content": "d", "weight": 0}, {"role": "user", "content": "a"}, {"role": "assistant", "content": "b"}]}`: two,
	} {
		if got, _, _ := newLanguageData(t, "a.jsonl", line, 64, "").records(t); len(got) != 1 || got[0] != want {
			t.Errorf("%s: got %q, want %q", line, got, want)
		}
	}
}

func TestShareGPTWithoutAnAnswerIsSkipped(t *testing.T) {
	content := twoTurns + "\n" + `{"conversations": []}` + "\n" + `{"conversations": [{"from": "gpt", "value": "a"}, {"from": "human", "value": "b"}]}`
	got, _, seen := newLanguageData(t, "a.jsonl", content, 64, "").records(t)
	if s := seen.Train.Skipped; len(got) != 1 || len(s) != 1 || s[0].Count != 2 || s[0].Line != 2 || len(seen.Warnings) != 1 {
		t.Errorf("records %q, skipped %v, warnings %v", got, s, seen.Warnings)
	}
}

func TestParquetShardsAreSplitAsJSONLines(t *testing.T) {
	g := readChatGolden(t)
	lines, _ := g.data(t, "smollm2", "a.jsonl", chatFile(t, "messages.jsonl")+chatFile(t, "alpaca.jsonl"))
	shards, _ := g.data(t, "smollm2", "train-2.parquet", chatFile(t, "messages.parquet"))
	if err := os.WriteFile(filepath.Join(shards.root, "train-10.parquet"), []byte(chatFile(t, "alpaca.parquet")), 0o600); err != nil {
		t.Fatal(err)
	}
	shards.spec.Train.Path, shards.spec.Test.Fraction, lines.spec.Test.Fraction = "train-*.parquet", 0.4, 0.4
	if got, want := shards.texts(t), lines.texts(t); len(got) != 3 || !cmp.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if files, err := shards.spec.FilesBelow(t.Context(), shards.root); len(files) != 2 {
		t.Errorf("the files are %v, %v", files, err)
	}
}

func TestReasoningThatIsNotTrainedIsNamed(t *testing.T) {
	const chats = `{"prompt": "q", "completion": "a"}
{"prompt": "q", "completion": [{"role": "assistant", "reasoning_content": "r", "content": "a"}]}
{"prompt": "q", "completion": "<think>r</think>a"}`
	d, o := readChatGolden(t).data(t, "qwen3", "a.jsonl", chats)
	if _, _, seen := d.batch(t); len(seen.Warnings) > 0 {
		t.Errorf("with thinking: %v", seen.Warnings)
	}
	o.TemplateArguments = map[string]any{"enable_thinking": false}
	_, _, seen := d.batch(t)
	if w := seen.Warnings; len(w) != 1 || w[0].Line != 2 || !strings.Contains(w[0].Message, "reasoning in 2 conversations") {
		t.Errorf("without thinking: %v", w)
	}
}
