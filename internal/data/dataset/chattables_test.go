package dataset

import (
	"errors"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestChatsInTables(t *testing.T) {
	named, table := Language{Prompt: "q", Answer: "r"}, Language{Table: true}
	for name, c := range map[string]struct {
		file, content string
		options       Language
		want          []string
		warning       string
	}{
		"usual columns": {"a.csv", "prompt,completion\r\na,b\r\n\" c\n\",\"d \"\r\n", table, []string{"^?a$\n![b$]", "^? c\n$\n![d $]"}, ""},
		"named columns": {"a.tsv", "id\tr\tsystem\tq\n1\tb\ts\ta\n", named, []string{"^#s$\n?a$\n![b$]"}, ""},
		"one name":      {"a.csv", "title\n\nPrompt;r\na;b\n", Language{Answer: "r"}, []string{"^?a$\n![b$]"}, ""},
		"no answer":     {"a.csv", "q,r\na,\nc,d\n", named, []string{"^?c$\n![d$]"}, "skipped 1 conversation"},
		"names win":     {"a.jsonl", `{"text": "t", "q": "a", "r": true}`, named, []string{"^?a$\n![true$]"}, `are ignored in 1 line (this is the first): "text"`},
		"usual form":    {"a.jsonl", `{"prompt": "a", "completion": "b"}`, named, []string{"^?a$\n![b$]"}, ""},
		"alpaca":        {"a.csv", "instruction,input,output\na,,b\nc,d,e\n", table, []string{"^?a$\n![b$]", "^?c\nd$\n![e$]"}, ""},
		"documents":     {"a.csv", "id,text\n1,ab\n2,\n", table, []string{"^[ab$]"}, ""},
		"messages": {"a.csv", "id,messages\n1,\"" + strings.ReplaceAll(twoTurns[len(`{"messages": `):len(twoTurns)-1], `"`, `""`) + "\"\n", table,
			[]string{"^?a$\n![bb$]\n?c$\n![dd$]"}, ""},
		"remark":       {"a.csv", "q,r\na,b\nc,b,e\n", named, []string{"^?a$\n![b$]", "^?c$\n![b$]"}, `"e" is ignored`},
		"as released":  {"a.csv", "prompt\na\n", Language{}, []string{"^[prompt\na\n$]"}, "use `--set data.table=true`"},
		"another name": {"a.txt", "q\na\n", named, []string{"^[q\na\n$]"}, "such as .csv"},
	} {
		got, _, seen := tableData(t, c.file, c.content, c.options).records(t)
		if diff := cmp.Diff(c.want, got); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
		warned := false
		for _, w := range seen.Warnings {
			warned = warned || c.warning == "" || strings.Contains(w.Message, c.warning)
		}
		if warned != (c.warning != "") {
			t.Errorf("%s: the warnings are %v, want %q", name, seen.Warnings, c.warning)
		}
	}
}

func tableData(t *testing.T, file, content string, o Language) languageData {
	d := newLanguageData(t, file, content, 64, "")
	o.Tokenizers = d.spec.Tokenizers()
	d.spec.Options = &o
	return d
}

func TestBadChatTables(t *testing.T) {
	for content, want := range map[string]string{
		"question,answer\na,b\n":                     `no key "answers"`,
		"question,answers\na,b\n,c\n":                `line 3: "question" is empty`,
		"question,answers,label\na,b,1\nc,d,False\n": "marks a bad answer",
		"question,answers\na,b\nc\n":                 "has 1 field",
	} {
		d := tableData(t, "a.csv", content, Language{Prompt: "question", Answer: "answers"})
		if _, _, err := Inspect(t.Context(), d.spec, d.root); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", content, err, want)
		}
	}
}

func TestAnEmptyFileOfChatsIsNamed(t *testing.T) {
	for file, content := range map[string]string{"a.jsonl": "", "b.jsonl": "\n\n", "a.json": "[]", "a.csv": "question,answers\n"} {
		d := tableData(t, file, content, Language{Prompt: "question", Answer: "answers"})
		d.spec.Test.Fraction = 0.2
		_, _, err := Inspect(t.Context(), d.spec, d.root)
		if bad, ok := errors.AsType[*Error](err); !ok || bad.Path != "data.train" || bad.File != file {
			t.Errorf("%s: %v", file, err)
		}
	}
}

// A conversation in the Hermes style has the tokens of the same conversation without its formatting.
func TestHermesStyleIsFormattedOnce(t *testing.T) {
	const (
		tools   = `"tools": [{"name": "lamp", "parameters": {}}], `
		system  = `{"from": "system", "value": "Use <tools></tools>:\n<tools>[{'name': 'lamp'}]</tools>"}, `
		call    = `{"from": "human", "value": "on"}, {"from": "gpt", "value": "<tool_call>\n{}\n</tool_call>"}, `
		wrapped = `{"from": "tool", "value": "<tool_response>\n1\n</tool_response>\n<tool_response>\n2\n</tool_response>\n"}, `
		bare    = `{"from": "tool", "value": "1"}, {"from": "tool", "value": "2"}, `
	)
	g := readChatGolden(t)
	rules := 0
	text := func(template, tools, system, results string) string {
		d, o := g.data(t, "qwen3", "a.jsonl", "{"+tools+`"conversations": [`+system+call+results+`{"from": "gpt", "value": "ok"}]}`)
		o.Template, o.Rules = template, rules
		records := d.sequences(t)
		return o.Tokenizers[0].Loaded.Decode(records[len(records)-1].IDs, false)
	}
	for _, template := range []string{"", "chatml"} {
		if got, want := text(template, tools, system, wrapped), text(template, "", system, bare); got != want || strings.Count(got, "<tool_response>") != 2 {
			t.Errorf("template %q writes\n%s\nwant\n%s", template, got, want)
		}
		if got := text(template, tools, strings.Replace(system, "lamp", "door", 1), bare); !strings.Contains(got, "lamp") {
			t.Errorf("template %q drops a tool that the system message lacks:\n%s", template, got)
		}
	}
	const verbatim = "{% for m in messages %}{{ m.role + ':' + m.content + eos_token }}{% endfor %}{{ 'assistant:' if add_generation_prompt }}"
	if got := text(verbatim, tools, system, wrapped); strings.Count(got, "<tool_response>") != 2 {
		t.Errorf("a template without the tags writes\n%s", got)
	}
	rules = 2 // of the models of release 0.4
	if got := text("chatml", tools, system, wrapped); strings.Count(got, "<tool_response>") != 3 || strings.Count(got, "lamp") != 2 {
		t.Errorf("the rules of release 0.4 write\n%s", got)
	}
}

func TestTemplatesFollowTheRulesOfTheModel(t *testing.T) {
	for rules, want := range map[int]string{2: "Ba  x", 3: "aB None X"} {
		d, o := readChatGolden(t).data(t, "qwen3", "a.jsonl", `{"prompt": "p", "completion": "c"}`)
		o.Rules, o.Template = rules, "{% for k, _ in {'a': 1, 'B': 2}|dictsort %}{{ k }}{% endfor %} {{ none }} {{ ['x']|map('upper')|join }}"+
			"{% for m in messages %}{{ '|' + m.content + eos_token }}{% endfor %}{{ '|' if add_generation_prompt }}"
		if got := o.Tokenizers[0].Loaded.Decode(d.sequences(t)[0].IDs, true); got != want+"|p|c" {
			t.Errorf("rules %d: %q, want %q", rules, got, want)
		}
	}
}
