package llamacpp

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/pkg/tokenizer"
)

// noTemplate lets an answer follow its prompt directly. Without a template, llama-server would use ChatML.
const noTemplate = `{% for message in messages %}{{ message['content'] }}{% endfor %}`

// addTemplate adds the chat template, behind statements that give it the system message and the arguments of training.
func (f *File) addTemplate() error {
	const key = "tokenizer.chat_template"
	m := f.model
	if m.Template == nil {
		f.metadata[key] = noTemplate
		return nil
	}
	var b strings.Builder
	arguments := map[string]json.RawMessage{}
	if err := json.Unmarshal([]byte(cmp.Or(m.Arguments, "{}")), &arguments); err != nil {
		return fmt.Errorf("the arguments of the chat template: %w", err)
	}
	for _, name := range slices.Sorted(maps.Keys(arguments)) {
		if !isVariable(name) {
			continue
		}
		d := json.NewDecoder(bytes.NewReader(arguments[name]))
		d.UseNumber()
		value, err := f.literal(d)
		if err != nil {
			return fmt.Errorf("the argument %s of the chat template: %w", name, err)
		}
		fmt.Fprintf(&b, "{%% set %s = %s %%}", name, value)
	}
	for _, name := range f.overridden(arguments) {
		fmt.Fprintf(&b, "{%% set %s = undefined_as_in_training %%}", name)
	}
	if m.System != "" {
		fmt.Fprintf(&b, "{%% if messages and messages[0]['role'] != 'system' %%}{%% set messages = [{'role': 'system', 'content': %s}] + messages %%}{%% endif %%}", f.quote(m.System))
	}
	if b.Len() > 0 {
		b.WriteString("{{ '' }}") // a line break behind a statement would be dropped
	}
	f.metadata[key] = b.String() + f.withFixedDate(m.Template.Source())
	return nil
}

// prompt returns the text of a short prompt, or "" if the template fails.
func prompt(chat *tokenizer.Chat, arguments map[string]json.RawMessage) (text string) {
	object, _ := json.Marshal(arguments) // they were JSON
	if chat, err := chat.With("", tokenizer.JSON(object)); err == nil {
		text, _ = chat.Render([]tokenizer.Message{{Role: "user", Content: "a"}}, true)
	}
	return text
}

// overridden returns the variables that llama-server sets unasked, and that would change the prompts of training.
func (f *File) overridden(arguments map[string]json.RawMessage) (names []string) {
	for _, set := range [][2]string{{"date_string", `"today"`}, {"enable_thinking", "true"}} {
		served := map[string]json.RawMessage{set[0]: json.RawMessage(set[1])}
		if maps.Copy(served, arguments); prompt(f.model.Template, served) != prompt(f.model.Template, arguments) {
			names = append(names, set[0])
		}
	}
	return names
}

var dateCall = regexp.MustCompile(`strftime_now\(\s*("[^"]*"|'[^']*')\s*\)`)

// withFixedDate replaces today's date in a template by the one that training had.
func (f *File) withFixedDate(source string) string {
	source = dateCall.ReplaceAllStringFunc(source, func(call string) string {
		date, err := f.model.Tokenizer.NewChat("{{ " + call + " }}")
		if err != nil {
			return call
		}
		return f.quote(prompt(date, map[string]json.RawMessage{}))
	})
	if strings.Contains(source, "strftime_now(") {
		f.note("llama.cpp gives the chat template today's date, but training had 26 July 2024")
	}
	return source
}
