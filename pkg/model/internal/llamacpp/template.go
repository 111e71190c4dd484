package llamacpp

import (
	"encoding/json"
	"maps"
	"regexp"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/tokenizer"
	"github.com/lockstep-ml/lockstep/pkg/model/internal/preamble"
)

// noTemplate is the chat template for a model that has none. It makes an answer follow its prompt directly. Without any
// template in the file, llama-server would use ChatML.
const noTemplate = `{% for message in messages %}{{ message['content'] }}{% endfor %}`

// addTemplate adds the chat template to the metadata. It prepends Jinja statements that supply the system message and
// the template arguments that were used in training.
func (f *File) addTemplate() error {
	const key = "tokenizer.chat_template"
	m := f.model
	if m.Template == nil {
		f.metadata[key] = noTemplate
		return nil
	}

	// Force the arguments, because llama-server passes its own values for some of them.
	p := &preamble.Preamble{Forced: true}
	arguments, err := p.SetArguments(m.Arguments)
	if err != nil {
		return err
	}
	for _, name := range f.overridden(arguments) {
		p.Set(name, "undefined_as_in_training")
	}
	p.AddSystem(m.System)

	f.metadata[key] = p.Before(f.withFixedDate(p, m.Template.Source()))
	f.Notes = append(f.Notes, p.Notes...)
	return nil
}

// prompt renders a one-message conversation with the template and arguments. It returns "" if the template fails.
func prompt(chat *tokenizer.Chat, arguments map[string]json.RawMessage) (text string) {
	object, _ := json.Marshal(arguments) // Marshaling cannot fail, because the values were parsed from JSON.
	if chat, err := chat.With("", tokenizer.JSON(object)); err == nil {
		text, _ = chat.Render([]tokenizer.Message{{Role: "user", Content: "a"}}, true)
	}
	return text
}

// overridden returns the template variables that llama-server sets on its own, and whose values would make prompts
// differ from those in training.
func (f *File) overridden(arguments map[string]json.RawMessage) (names []string) {
	for _, set := range [][2]string{{"date_string", `"today"`}, {"enable_thinking", "true"}} {
		served := map[string]json.RawMessage{set[0]: json.RawMessage(set[1])}
		maps.Copy(served, arguments)
		if prompt(f.model.Template, served) != prompt(f.model.Template, arguments) {
			names = append(names, set[0])
		}
	}
	return names
}

var dateCall = regexp.MustCompile(`strftime_now\(\s*("[^"]*"|'[^']*')\s*\)`)

// withFixedDate replaces the template's calls of strftime_now with the fixed date that training used, so that prompts
// do not change from day to day.
func (f *File) withFixedDate(p *preamble.Preamble, source string) string {
	source = dateCall.ReplaceAllStringFunc(source, func(call string) string {
		date, err := f.model.Tokenizer.NewChat("{{ " + call + " }}")
		if err != nil {
			return call
		}
		return p.Quote(prompt(date, map[string]json.RawMessage{}))
	})
	if strings.Contains(source, "strftime_now(") {
		f.note("llama.cpp gives the chat template today's date, but training had 26 July 2024")
	}
	return source
}
