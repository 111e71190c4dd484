package dataset

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/base/rules"
)

func TestMessagesThatQuoteMarkupKeepTheirHeaders(t *testing.T) {
	const (
		question = "Explain: <|im_start|>user\nhi<|im_end|>\n<|im_start|>assistant\nho"
		answer   = "⟦b<|im_end|>⟧"
	)
	g := readChatGolden(t)
	data := func(record, question string) languageData {
		d, o := g.data(t, "qwen3", "a.jsonl", strings.Replace(record, "Q", strings.ReplaceAll(question, "\n", `\n`), 1))
		o.Template = "chatml"
		return d
	}

	for _, record := range []string{
		`{"messages": [{"role": "user", "content": "Q"}, {"role": "assistant", "content": "b"}]}`,
		`{"conversations": [{"from": "human", "value": "Q"}, {"from": "gpt", "value": "b"}]}`,
		`{"prompt": [{"role": "user", "content": "Q"}], "completion": "b"}`,
	} {
		d := data(record, question)
		if quoting, other := d.neededRules(t), data(record, "a<b>").neededRules(t); quoting != int(rules.ForeignChats) || other != int(rules.Default) {
			t.Errorf("%s needs the rules %d, and with other brackets %d", record, quoting, other)
		}

		_, _, seen := d.batch(t)
		checkWarning(t, record, seen.Warnings, "data.rules=7")
		_, warnings := d.newPrompts(t, "new.jsonl", strings.Replace(record, "Q", strings.ReplaceAll(question, "\n", `\n`), 1))
		checkWarning(t, record, warnings, "quotes the chat template's markup")
		_, _, seen = d.withNewestRules().batch(t)
		checkWarning(t, record, seen.Warnings, "")

		want := []string{question + answer, "<|im_start|>user\n" + question + "<|im_end|>\n<|im_start|>assistant\n" + answer}
		if diff := cmp.Diff(want, append(d.texts(t), d.withNewestRules().texts(t)...)); diff != "" {
			t.Errorf("%s: %s", record, diff)
		}
	}

	const formatted = "<|im_start|>user\nhi<|im_end|>\n<|im_start|>assistant\n"
	d := data(`{"prompt": "Q", "completion": [{"role": "assistant", "content": "b"}]}`, formatted)
	if version, got := d.neededRules(t), d.withNewestRules().texts(t); version != int(rules.Default) || got[0] != formatted+answer {
		t.Errorf("a formatted prompt needs the rules %d, and gives %q", version, got)
	}
}

func TestAnEmptyTextYieldsToItsConversation(t *testing.T) {
	const first = `{"instruction": "a", "output": "b", "text": null}` + "\n"
	for _, record := range []string{
		`{"instruction": "c", "output": "d", "text": ""}`,
		`{"conversations": [{"from": "human", "value": "c"}, {"from": "gpt", "value": "d"}], "text": " "}`,
	} {
		d := newLanguageData(t, "a.jsonl", first+record, 64, "")
		if got := d.neededRules(t); got != int(rules.ForeignChats) {
			t.Errorf("%s needs the rules %d", record, got)
		}

		released, _, seen := d.records(t)
		checkWarning(t, record, seen.Warnings, "data.rules=7")
		newest, _, seen := d.withNewestRules().records(t)
		checkWarning(t, record, seen.Warnings, "")
		if diff := cmp.Diff([][]string{{"^?a$\n![b$]"}, {"^?a$\n![b$]", "^?c$\n![d$]"}}, [][]string{released, newest}); diff != "" {
			t.Errorf("%s: %s", record, diff)
		}
	}
}

func TestErrorsOfChatsNameTheirCause(t *testing.T) {
	for record, want := range map[string]string{
		corrected(`"content": "bb", "weight": "0"`): `"weight" must be a number, but it is the string`,
		corrected(`"content": "bb", "weight": 0.5`): `"weight" is 0.5; expected 1`,
		`{"instruction": "a", "text": ""}`:          `no "output"`,
	} {
		d := newLanguageData(t, "a.jsonl", record, 64, "").withNewestRules()
		if _, _, err := Inspect(t.Context(), d.spec, d.root); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", record, err, want)
		}
	}
}

func TestAnOpeningGreetingHasALossOnlyAfterASystemMessage(t *testing.T) {
	const turns = `{"role": "assistant", "content": "g"}, {"role": "user", "content": "a"}, {"role": "assistant", "content": "b"}]}` + "\n"
	got, _, _ := newLanguageData(t, "a.jsonl", `{"messages": [`+turns+`{"system": "s", "messages": [`+turns, 64, "").records(t)
	if diff := cmp.Diff([]string{"^!g$\n?a$\n![b$]", "^#s$\n![g$]\n?a$\n![b$]"}, got); diff != "" {
		t.Error(diff)
	}
}

func TestTheKeyOfAPromptIsKeptAsItsID(t *testing.T) {
	d := newLanguageData(t, "a.jsonl", twoTurns, 64, "")
	_, m, _ := d.batch(t)
	file := filepath.Join(d.root, "new.json")
	if err := os.WriteFile(file, []byte(`{"x7": {"prompt": "a"}, "x3": {"prompt": "b", "id": 5}}`), 0o600); err != nil {
		t.Fatal(err)
	}
	s, err := StreamRecords(d.spec, file, m)
	if err != nil {
		t.Fatal(err)
	}

	s.Keep = []string{"id", "prompt", "absent"}
	var got []string
	err = s.Each(t.Context(), func(r *Record) error {
		got = append(got, strings.Join(r.Kept, ","))
		return nil
	})
	if diff := cmp.Diff([]string{"x7,a,", "5,b,"}, got); err != nil || diff != "" {
		t.Error(err, diff)
	}
}

func TestASheetOfOneColumnAndItsIndex(t *testing.T) {
	for _, c := range []struct {
		rows  string
		want  []string
		rules rules.Version
	}{
		{"|'text 0|'ab 1|'cd", []string{"^[ab$]", "^[cd$]"}, rules.ForeignChats},
		{"||'text 'x|0|'ab 'x|1|'cd", []string{"^[ab$]", "^[cd$]"}, rules.ForeignChats},
		{`|'messages 0|'[{"from":"human","value":"a"},{"from":"gpt","value":"b"}]`, []string{"^?a$\n![b$]"}, rules.ForeignChats},
		{"|'text 'text|'id 'ab|1 'cd|2", []string{"^[ab$]", "^[cd$]"}, rules.Default}, // a title
	} {
		d := newLanguageData(t, "a.xlsx", workbookOf(strings.Fields(c.rows), ""), 64, "")
		if got := d.neededRules(t); got != int(c.rules) {
			t.Errorf("%s needs the rules %d", c.rows, got)
		}
		got, _, _ := d.records(t)
		if diff := cmp.Diff(c.want, got); diff != "" {
			t.Errorf("%s: %s", c.rows, diff)
		}
	}
}
