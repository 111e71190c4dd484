package dataset

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/internal/tokenizer"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// languageData holds a dataset of format language whose tokenizer has a token per letter. That adds
// the start token ^, as its chat template does, and pads with the end token $.
type languageData struct {
	spec Spec
	root string
}

func newLanguageData(t *testing.T, file, content string, length int, template string) languageData {
	t.Helper()
	root := t.TempDir()
	model, err := filepath.Abs("testdata/letters")
	if err == nil {
		err = os.WriteFile(filepath.Join(root, file), []byte(content), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	options := &Language{Template: template, Tokenizers: []Tokenizer{{Model: model, Tokenizer: shard.Tokenizer{Input: LanguageInput, Size: 40, Length: length}}}}
	return languageData{Spec{Format: "language", Train: Files{Path: file}, Options: options}, root}
}

// batch returns all training records.
func (d languageData) batch(t *testing.T) (*nn.Batch, *shard.Manifest, *Summary) {
	t.Helper()
	all, seen, err := Inspect(t.Context(), d.spec, d.root)
	if err != nil {
		t.Fatal(err)
	}
	set, err := Open(t.Context(), d.spec, d.root, all.Train, "")
	if err != nil {
		t.Fatal(err)
	}
	defer set.Close()
	sampler, _ := shard.Sequential(all.Train, 1, int(all.Train.Records))
	b, err := set.BatchReader(sampler).Read([]int{0}, 0, 0)
	if err != nil {
		t.Fatal(err)
	}
	return b, all.Train, seen
}

// records returns each record as its tokens, with those that have a loss in brackets.
func (d languageData) records(t *testing.T) ([]string, *shard.Manifest, *Summary) {
	t.Helper()
	b, m, seen := d.batch(t)
	x, y, tok := b.Inputs[0], b.Targets[0], m.Fit.Tokenizers[0].Loaded
	var records []string
	for r := range b.Len() {
		from, to := x.Offsets[r], x.Offsets[r+1]
		if !cmp.Equal(x.I32[from+1:to], y.I32[from:to-1]) {
			t.Fatalf("record %d: the targets %v are not the next tokens of %v", r, y.I32[from:to], x.I32[from:to])
		}
		text := tok.Decode(x.I32[from:from+1], false)
		for i := from; i < to; i++ {
			text += fmt.Sprintf(map[float32]string{0: "%s", 1: "[%s]"}[y.Mask[i]], tok.Decode(y.I32[i:i+1], false))
		}
		records = append(records, strings.ReplaceAll(text, "][", ""))
	}
	return records, m, seen
}

const twoTurns = `{"messages": [{"role": "user", "content": "a"}, {"role": "assistant", "content": "bb"}, {"role": "user", "content": "c"}, {"role": "assistant", "content": "dd"}]}`

// The end token has a loss although it is the padding token too, and the start token comes once
// although both the tokenizer and the template or the text have it.
func TestLanguageRecords(t *testing.T) {
	for name, c := range map[string]struct {
		file, content, template string
		length                  int
		want                    []string
	}{
		"messages":    {"a.jsonl", twoTurns, "", 64, []string{"^?a$\n![bb$]\n?c$\n![dd$]"}},
		"completion":  {"a.jsonl", "\ufeff" + `{"id": 1, "prompt": "a", "completion": "b"}` + "\r\n\r\n", "", 64, []string{"^?a$\n![b$]"}},
		"no template": {"a.jsonl", `{"prompt": "a ", "completion": "b"}` + "\n" + `{"prompt": "^a", "completion": "b$"}`, NoTemplate, 64, []string{"^a [b$]", "^a[b$]"}},
		"own template": {"a.jsonl", `{"prompt": "a", "completion": "b"}`, "{% for m in messages %}{{ m.content }}{{ eos_token }}{% endfor %}", 64,
			[]string{"a$[b$]"}},
		"system": {"a.jsonl", `{"system": "s", "prompt": "a", "completion": "b", "label": true}` + "\n" + `{"system": "", "prompt": "a", "completion": "b"}`, "", 64,
			[]string{"^#s$\n?a$\n![b$]", "^?a$\n![b$]"}},
		"documents": {"a.jsonl", `{"text": "abcdef"}` + "\n" + `{"text": ""}` + "\n" + `{"text": "^g$"}`, "", 4, []string{"^[abcd]", "d[ef$]", "^[g$]"}},
		"text file": {"a.txt", "ab cd\nef", "", 4, []string{"^[ab c]", "c[d\nef]", "f[$]"}},
	} {
		got, _, _ := newLanguageData(t, c.file, c.content, c.length, c.template).records(t)
		if diff := cmp.Diff(c.want, got); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
	}
}

// Qwen3's template writes reasoning only into the last answer, so an earlier one is another text
// in the history than when it was generated.
func TestRewrittenAnswersGetRecordsOfTheirOwn(t *testing.T) {
	const template = `{% for m in messages %}{% if m.role == 'user' %}?{% elif loop.last %}!#{% else %}!{% endif %}{{ m.content }}${% endfor %}{{ '!' if add_generation_prompt }}`
	unanswered := strings.Replace(twoTurns, "]}", `, {"role": "user", "content": "e"}]}`, 1)
	both := []string{"?a$![#bb$]", "?a$!bb$?c$![#dd$]"}
	for _, c := range []struct {
		line   string
		length int
		want   []string
	}{{twoTurns, 64, both}, {unanswered, 64, both}, {twoTurns, 10, both[:1]}} {
		got, _, seen := newLanguageData(t, "a.jsonl", c.line, c.length, template).records(t)
		if diff := cmp.Diff(c.want, got); diff != "" || int(seen.Train.Text.Cut) != 2-len(c.want) {
			t.Errorf("%s in %d tokens: cut %d: %s", c.line, c.length, seen.Train.Text.Cut, diff)
		}
	}
}

func TestLanguageTextIsReadInRuns(t *testing.T) {
	tier.From(t, tier.CI)
	text := strings.Repeat("ab  cde\n", 20_000)
	records, _, _ := newLanguageData(t, "a.txt", text, 1000, "").records(t)
	var predicted strings.Builder
	for _, r := range records {
		predicted.WriteString(r[2 : len(r)-1])
	}
	if predicted.String() != text+"$" {
		t.Errorf("%d tokens are predicted, want each of %d once", predicted.Len(), len(text)+1)
	}
}

func TestTruncationKeepsTheAnswer(t *testing.T) {
	line := func(prompt, completion string) string {
		return fmt.Sprintf(`{"prompt": %q, "completion": %q}`+"\n", prompt, completion)
	}
	content := line("a", "b") + line("first"+strings.Repeat("x", 99)+"last", "answer") + line("a", strings.Repeat("y", 40)) +
		strings.Replace(twoTurns, "dd", strings.Repeat("d", 30), 1)
	got, _, seen := newLanguageData(t, "a.jsonl", content, 32, "").records(t)
	if diff := cmp.Diff([]string{"^?a$\n![b$]", "^?firstxxxxxxxxlast$\n![answer$]", "^?a$\n![bb$]"}, got); diff != "" {
		t.Error(diff)
	}
	if s := seen.Train.Skipped; len(s) != 1 || s[0].Count != 1 || s[0].Line != 3 || seen.Train.Text.Cut != 2 || len(seen.Warnings) != 1 {
		t.Errorf("skipped %v, cut %d, warnings %v", s, seen.Train.Text.Cut, seen.Warnings)
	}
	d := newLanguageData(t, "a.jsonl", line("a", "answer"), 8, "")
	if _, err := BuildAll(t.Context(), d.spec, d.root); err == nil || !strings.Contains(err.Error(), "no answer fits within the limit of 8 tokens") {
		t.Error(err)
	}
}

func TestPromptsAreEncodedAsInTraining(t *testing.T) {
	for _, template := range []string{"", NoTemplate, "{% for m in messages %}{{ m.role }} {{ m.content }}${% endfor %}{{ 'assistant ' if add_generation_prompt }}"} {
		d := newLanguageData(t, "a.jsonl", `{"prompt": "abc", "completion": "d"}`, 64, template)
		records, m, _ := d.records(t)
		p, err := d.spec.Options.(*Language).Prompter(m)
		if err != nil {
			t.Fatal(err)
		}
		ids, err := p.Conversation([]tokenizer.Message{{Role: "user", Content: "abc"}})
		if got := p.Tokenizer().Decode(ids, false) + "[d$]"; err != nil || got != records[0] || m.Fit.Chat != (template != NoTemplate) {
			t.Errorf("template %q: the prompt is %q, %v, chat %v; training has %q", template, got, err, m.Fit.Chat, records[0])
		}
	}
}

func TestBadLanguageLines(t *testing.T) {
	for line, want := range map[string]string{
		`{"text": "a"`:                     "not valid JSON",
		`["a"]`:                            "not a JSON object",
		`{"question": "a", "answer": "b"}`: "answer, question",
		`{"text": [1]}`:                    `"text" is not a string`,
		`{"prompt": "a"}`:                  `"completion" is missing`,
		`{"prompt": "a", "completion": "b", "label": false}`:                "marks a bad answer",
		`{"prompt": "a", "completion": "b", "label": 0}`:                    `"label": 0, which marks a bad answer`,
		`{"prompt": "a", "completion": "b", "system": 1}`:                   `"system" is not a string`,
		`{"system": "a", "messages": [{"role": "system", "content": "b"}]}`: "key and a system message",
		`{"messages": []}`: "must be a list",
		`{"messages": [{"role": "robot", "content": "a"}]}`:                                  `role "robot"`,
		`{"messages": [{"role": "user", "content": null}]}`:                                  `"content" is missing`,
		`{"messages": [{"role": "user", "content": "a"}]}`:                                   "no answer to learn",
		`{"messages": [{"role": "assistant", "tool_calls": [{}]}]}`:                          `tool call 1 has no "name"`,
		`{"messages": [{"role": "assistant", "content": "a", "weight": 2}]}`:                 `"weight"`,
		`{"prompt": "a", "chosen": "b", "rejected": "c"}`:                                    "preference tuning",
		`{"conversations": [{"from": "human", "value": "a"}], "chosen": {}, "rejected": {}}`: "preference tuning",
		`{"messages": [{"role": "user", "content": [{"type": "image_url"}]}]}`:               `type "image_url"; images, audio`,
		`{"messages": [{"role": "user", "content": [{"type": "input_audio"}]}]}`:             `type "input_audio"; images, audio`,
		`{"messages": [{"role": "user", "content": [{"type": "file"}]}]}`:                    "has the type file",
		`{"image": "a.png", "conversations": [{"from": "human", "value": "<image>"}]}`:       `has "image"; images`,
		`{"conversations": [{"from": "function_call", "value": "f()"}]}`:                     "must hold JSON",
		`{"chosen_messages": "a", "rejected_messages": "b"}`:                                 "preference tuning",
		`{"instruction": "a"}`: `no "output"`,
		`{"instruction": "a", "output": "b", "history": [["c"]]}`:                                                 `"history" must be`,
		`{"prompt": "a", "completion": "b", "tools": "a hammer"}`:                                                 `"tools" must be a list`,
		`{"prompt": "a", "completion": "b", "tools": [1]}`:                                                        "the tools must be a list",
		`{"prompt": "a", "completion": "b", "chat_template_kwargs": {"messages": 1}}`:                             `variable "messages" is reserved`,
		`{"prompt": "a", "completion": [{"role": "assistant", "tool_calls": [{"name": "f", "arguments": "{"}]}]}`: "the arguments of tool call 1",
	} {
		d := newLanguageData(t, "a.jsonl", twoTurns+"\n\n"+line+"\n", 64, "")
		if _, err := BuildAll(t.Context(), d.spec, d.root); err == nil || !strings.Contains(err.Error(), "a.jsonl: line 3: ") || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", line, err)
		}
	}
}

func TestKeysThatAreNotReadAreNamed(t *testing.T) {
	content := `{"id": 1, "source": "web", "unset": null, "text": "a"}
{"prompt": "a", "completion": "b", "rejected": "c", "label": 3}
{"system": "s", "text": "a", "rejected": "c"}
{"messages": [{"role": "user", "content": "a", "name": "b"}, {"role": "assistant", "content": "b", "weight": 1}]}
{"tools": [], "messages": [{"role": "user", "content": "a"}, {"role": "assistant", "content": "b", "tool_calls": []}]}`
	_, _, seen := newLanguageData(t, "a.jsonl", content, 64, "").records(t)
	const want = `in 3 lines (this is the first): "label", "rejected", "system", "messages[].name";`
	if w := seen.Warnings; len(w) != 1 || w[0].Line != 2 || !strings.Contains(w[0].Message, want) {
		t.Errorf("warnings %v, want %s", w, want)
	}
}

// The functions of OpenAI's earlier API are tools, except for a model of release 0.4.
func TestFunctionsAreTools(t *testing.T) {
	const chat = `{"messages": [{"role": "user", "content": "a"}, {"role": "assistant", "function_call": {"name": "f", "arguments": "{}"}}]%s}`
	read := func(more string, rules int) (string, int) {
		d := newLanguageData(t, "a.jsonl", fmt.Sprintf(chat, more), 1024, "chatml")
		d.spec.Options.(*Language).Rules = rules
		records, _, seen := d.records(t)
		return records[0], len(seen.Warnings)
	}
	without, _ := read("", 0)
	with, _ := read(`, "tools": [{"type": "function", "function": {"name": "f"}}]`, 0)
	if got, warnings := read(`, "functions": [{"name": "f"}]`, 0); got != with || got == without || warnings != 0 {
		t.Errorf("got %q with %d warnings, want %q", got, warnings, with)
	}
	for more, rules := range map[string]int{`, "functions": [{"name": "f"}]`: 2, `, "functions": ["f"]`: 0} {
		if got, warnings := read(more, rules); got != without || warnings != 1 {
			t.Errorf("%s, rules %d: got %q with %d warnings, want %q", more, rules, got, warnings, without)
		}
	}
}

func TestPromptsInEveryFormat(t *testing.T) {
	d := newLanguageData(t, "a.jsonl", `{"q": "a", "completion": "b"}`, 64, "")
	d.spec.Options.(*Language).Prompt = "q"
	_, m, _ := d.records(t)
	prompts := func(s *Stream, err error) (all []string) {
		if err == nil {
			err = s.Each(t.Context(), func(r *Record) error {
				if r.Err != nil {
					return r.Err
				}
				all = append(all, m.Fit.Tokenizers[0].Loaded.Decode(r.Prompt, false))
				return nil
			})
		}
		if err != nil {
			t.Fatal(err)
		}
		return all
	}
	want := prompts(StreamInput(d.spec, strings.NewReader(`[{"q": "a, text"}, {"q": "b"}]`), "input", m))
	for _, c := range [][2]string{
		{"new.txt", "a, text\r\n\r\nb"},
		{"new.csv", "\ufeffid,q\n1,\"a, text\"\n2,b\n"},
		{"new.csv", "text\r\n\"a, text\"\r\nb\r\n"},
		{"new.jsonl", `{"text": "a, text"}` + "\n" + `{"instruction": "b"}`},
	} {
		file := filepath.Join(d.root, c[0])
		if err := os.WriteFile(file, []byte(c[1]), 0o600); err != nil {
			t.Fatal(err)
		}
		named, piped := prompts(StreamRecords(d.spec, file, m)), prompts(StreamInput(d.spec, strings.NewReader(c[1]), "input", m))
		if len(want) != 2 || !cmp.Equal(named, want) || !cmp.Equal(piped, want) {
			t.Errorf("%q: %q from a file and %q from a pipe, want %q", c[1], named, piped, want)
		}
	}
}
