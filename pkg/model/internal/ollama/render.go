package ollama

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"
	"text/template"

	"github.com/lockstep-ml/lockstep/internal/tokenizer"
)

// values mirrors the data that Ollama passes to a template. It has only the fields that our generated templates read.
type values struct {
	System   string
	Messages []message
	Tools    []struct {
		Function struct {
			Name, Description string
			Parameters        struct {
				Type       string
				Required   []string
				Properties json.RawMessage
			}
		}
	}
}

type message struct {
	Role, Content string
	ToolCalls     []struct{ Function call }
}

type call struct {
	Name      string
	Arguments json.RawMessage
}

// render formats a conversation with the Go template source, as Ollama would. Tool calls in messages must have the form
// {"name": …, "arguments": …}.
func render(source string, tools tokenizer.JSON, messages []tokenizer.Message) (string, error) {
	var v values
	if err := json.Unmarshal([]byte(cmp.Or(tools, "null")), &v.Tools); err != nil {
		return "", err
	}
	for _, m := range messages {
		var calls []call
		if err := json.Unmarshal([]byte(cmp.Or(m.ToolCalls, "null")), &calls); err != nil {
			return "", err
		}
		if m.Role == "system" {
			v.System = m.Content
		}
		next := message{Role: m.Role, Content: m.Content}
		for _, c := range calls {
			next.ToolCalls = append(next.ToolCalls, struct{ Function call }{c})
		}
		v.Messages = append(v.Messages, next)
	}
	t, err := template.New("").Funcs(template.FuncMap{"json": func(v any) (string, error) {
		text, err := json.Marshal(v)
		return string(text), err
	}}).Parse(source)
	var text strings.Builder
	if err == nil {
		err = t.Execute(&text, v)
	}
	return text.String(), err
}

// agrees reports whether a generated Go template produces the same prompts as the model's Jinja chat template. It tests
// conversations that are longer than the short sample conversations from which the Go template was built.
func (p *prober) agrees(source string, withTools bool, defaultSystem string) bool {
	say := func(role, text string) tokenizer.Message { return tokenizer.Message{Role: role, Content: text} }
	messages := []tokenizer.Message{say("user", "a"), say("assistant", "b"), say("user", "c"), say("assistant", "d"), say("user", "e")}
	offers := []tokenizer.JSON{""}
	if withTools {
		offers = append(offers, "["+secondTool+"]", probeTools)
		messages = append(messages, tokenizer.Message{Role: "assistant", Content: "f", ToolCalls: "[" + probeCall + ", " + probeCall + "]"},
			say("tool", "g"), say("tool", "h"), say("assistant", "i"), say("user", "j"))
	}
	for _, tools := range offers {
		for n, last := range messages {
			for _, system := range []string{"", "k"} {
				with := func(system string) []tokenizer.Message {
					if system == "" {
						return messages[:n+1]
					}
					return slices.Concat([]tokenizer.Message{say("system", system)}, messages[:n+1])
				}
				want, errJinja := p.render(tools, with(cmp.Or(system, defaultSystem)))
				got, errGo := render(source, tools, with(system))
				if last.Role != "assistant" && (errJinja != nil || errGo != nil || got != want) {
					return false
				}
			}
		}
	}
	return true
}
