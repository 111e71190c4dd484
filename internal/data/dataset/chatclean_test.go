package dataset

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/base/rules"
)

// chatsWith returns n chats that have the given JSON members. Each # in them becomes the number of the chat.
func chatsWith(n int, members string) string {
	var lines strings.Builder
	for i := range n {
		fmt.Fprintf(&lines, `{%s, "prompt": "a", "completion": "b"}`+"\n", strings.ReplaceAll(members, "#", fmt.Sprint(i)))
	}
	return lines.String()
}

func TestAModelKeepsWhatNearlyAllChatsShare(t *testing.T) {
	const (
		usual, spaced, other, none = `"system": "s t"`, `"system": "s t "`, `"system": "u"`, `"system": ""`
		arguments                  = `{"x": 1, "y": 2}`
		settings                   = `"chat_template_kwargs": ` + arguments
	)
	formatted := func(system string) string {
		return `{"text": "<|im_start|>system\n` + system + `$\n<|im_start|>user\na$\n<|im_start|>assistant\nb$\n"}` + "\n"
	}
	for _, c := range []struct {
		name, content, system, arguments string
		rules                            rules.Version
	}{
		{"all alike", chatsWith(3, usual+", "+settings), "s t", arguments, rules.Default},
		{"a trailing space", chatsWith(1, spaced) + chatsWith(2, usual), "s t", "", rules.CleanedChats},
		{"one in ten differs", chatsWith(1, other) + chatsWith(9, usual), "s t", "", rules.CleanedChats},
		{"one in ten has none", chatsWith(9, usual) + chatsWith(1, none), "s t", "", rules.CleanedChats},
		{"many strays come first", chatsWith(70, `"system": "u#"`) + chatsWith(700, usual), "s t", "", rules.CleanedChats},
		{"formatted chats", formatted("s t ") + formatted("s t") + formatted("s t"), "s t", "", rules.CleanedChats},
		{"stray arguments", chatsWith(9, settings) + chatsWith(1, none), "", arguments, rules.CleanedChats},
		{"reordered arguments", chatsWith(2, settings) + chatsWith(1, `"chat_template_kwargs": {"y":2,"x":1}`), "", arguments, rules.CleanedChats},
		{"two tasks", chatsWith(8, usual) + chatsWith(2, other), "", "", rules.Default},
		{"few have one", chatsWith(1, usual) + chatsWith(19, none), "", "", rules.Default},
		{"each has its own", chatsWith(131, `"system": "u#"`), "", "", rules.Default},
	} {
		d := newLanguageData(t, "a.jsonl", c.content, 128, "chatml")
		if got := d.neededRules(t); got != int(c.rules) {
			t.Errorf("%s: needs the rules %d, want %d", c.name, got, c.rules)
		}
		if got, _ := NeededByChats(t.Context(), d.spec, d.root, int(rules.ForeignChats), 0); got != int(rules.Default) {
			t.Errorf("%s: a job of release 0.11 gets the rules %d", c.name, got)
		}

		_, m, _ := d.withNewestRules().batch(t)
		if m.Fit.System != c.system || m.Fit.TemplateArguments != c.arguments {
			t.Errorf("%s: keeps %q and %q, want %q and %q", c.name, m.Fit.System, m.Fit.TemplateArguments, c.system, c.arguments)
		}
		_, m, _ = d.batch(t)
		if kept := m.Fit.System + m.Fit.TemplateArguments; c.rules == rules.CleanedChats && kept != "" {
			t.Errorf("%s: the default rules now keep %q, which changes resolved jobs", c.name, kept)
		}
	}
}

// toolChat returns the data of one chat that declares the tool f, and makes one call.
func toolChat(t *testing.T, parameters, name, arguments string) languageData {
	const template = "{{ tools | tojson }}{% for m in messages %}{{ m.content }}{{ m.tool_calls | default('') | tojson }}{{ eos_token }}{% endfor %}"
	record := fmt.Sprintf(`{"tools": [{"type": "function", "function": {"name": "f", "parameters": %s}}], "messages": [{"role": "user", "content": "a"}, `+
		`{"role": "assistant", "tool_calls": [{"function": {"name": %q, "arguments": %s}}]}]}`, parameters, name, arguments)
	return newLanguageData(t, "a.jsonl", record, 1024, template)
}

func TestPaddingOfToolCallsIsDropped(t *testing.T) {
	const (
		flat   = `{"type": "object", "properties": {"z": {}, "a": {}}}`
		nested = `{"properties": {"z": {"items": {"properties": {"a": {}}}}}}`
	)
	for _, c := range []struct{ parameters, arguments, wantParameters, wantArguments string }{
		{flat, `{"z": 1, "other": null, "a": null}`, flat, `{"z": 1, "a": null}`},
		{flat, `"{\"other\": null, \"z\": 1.0}"`, flat, `{"z": 1.0}`},
		{`{"type": "object", "properties": {"z": {}, "other": null, "a": {}}}`, `{"z": 1, "other": null}`, flat, `{"z": 1}`},
		{nested, `{"z": [{"a": 1, "other": null}]}`, nested, `{"z": [{"a": 1}]}`},
		{`{"z": {"type": "int"}}`, `{"z": null, "other": null}`, `{"z": {"type": "int"}}`, `{"z": null}`},
		{"null", `{"other": null}`, "null", "{}"},
	} {
		padded := toolChat(t, c.parameters, "f", c.arguments)
		if got := padded.neededRules(t); got != int(rules.CleanedChats) {
			t.Errorf("%s needs the rules %d", c.arguments, got)
		}

		want, _, _ := toolChat(t, c.wantParameters, "f", c.wantArguments).records(t)
		got, _, seen := padded.withNewestRules().records(t)
		checkWarning(t, c.arguments, seen.Warnings, "")
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s: %s", c.arguments, diff)
		}

		released, _, seen := padded.records(t)
		checkWarning(t, c.arguments, seen.Warnings, "data.rules=8")
		if slices.Equal(released, want) {
			t.Errorf("%s: the default rules now drop the padding, which changes resolved jobs", c.arguments)
		}
	}
}

func TestNullsThatAToolMayMeanAreKept(t *testing.T) {
	for parameters, arguments := range map[string]string{
		`{"properties": {"a": {"default": null}}}`:      `{"a": null, "other": "null"}`,
		`{"properties": {"a": {"type": "object"}}}`:     `{"a": {"any": null}}`,
		`{"properties": {"a": {"items": {}}}}`:          `{"a": [null]}`,
		`{"anyOf": [{"properties": {"a": {}}}]}`:        `{"a": null}`,
		`[{"name": "a", "description": "may be null"}]`: `{"a": null}`,
	} {
		d := toolChat(t, parameters, "f", arguments)
		if got := d.neededRules(t); got != int(rules.Default) {
			t.Errorf("%s needs the rules %d", parameters, got)
		}
		want, _, _ := d.records(t)
		got, _, seen := d.withNewestRules().records(t)
		checkWarning(t, parameters, seen.Warnings, "")
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s: %s", parameters, diff)
		}
	}
}

func TestACallToAnUndeclaredToolIsReported(t *testing.T) {
	_, _, seen := toolChat(t, "{}", "g", "{}").batch(t)
	checkWarning(t, "an undeclared tool", seen.Warnings, `not in "tools", in 1 conversation (this is the first): "g"`)

	const withoutTools = `{"messages": [{"role": "user", "content": "a"}, {"role": "assistant", "tool_calls": [{"name": "g", "arguments": {"a": null}}]}]}`
	_, _, seen = newLanguageData(t, "a.jsonl", withoutTools, 256, "chatml").batch(t)
	checkWarning(t, "a chat that lists no tools", seen.Warnings, "")
}
