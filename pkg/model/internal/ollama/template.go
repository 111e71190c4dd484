package ollama

import (
	"fmt"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/tokenizer"
)

// These are the contents of the short sample conversations that are rendered to find out what a chat template writes
// between messages. They are spelled exactly as templates render them, so that they can be found in the output.
const (
	systemText, userText, answerText, resultText = "PROBE-SYSTEM", "PROBE-USER", "PROBE-ANSWER", "PROBE-RESULT"
	laterText                                    = "PROBE-LATER"

	firstTool  = `{"type": "function", "function": {"name": "first", "description": "A \"b\": c, é.", "parameters": {"type": "object", "properties": {"x": {"type": "string", "enum": ["a", "b"]}, "y": {"type": "integer", "description": "d"}}, "required": ["x"]}}}`
	secondTool = `{"type": "function", "function": {"name": "second", "description": "e", "parameters": {"type": "object", "properties": {}}}}`
	probeTools = "[" + firstTool + ", " + secondTool + "]"
	probeCall  = `{"name": "first", "arguments": {"x": "a, b", "y": 2}}`
)

// These are fragments of the generated Go template. Ollama writes JSON without spaces, but the model was trained on the
// output of Jinja's tojson, which has them. The fragments therefore add the spaces back.
const (
	spacedJSON = `{{ define "spaced" }}{{ $json := json . }}{{ $quoted := false }}{{ $escaped := false }}
{{- range $i := len $json }}{{ $c := slice (slice $json $i) 0 1 }}{{ $c }}
  {{- if $escaped }}{{ $escaped = false }}{{ else if eq $c "\\" }}{{ $escaped = true }}{{ else if eq $c "\"" }}{{ $quoted = not $quoted }}
  {{- else if and (not $quoted) (eq $c ":" ",") }} {{ end }}
{{- end }}{{ end }}
`
	toolJSON = `{{ with .Function }}{"type": "function", "function": {"name": {{ json .Name }}{{ with .Description }}, "description": {{ json . }}{{ end }}
    {{- with .Parameters }}, "parameters": {"type": {{ json .Type }}, "properties": {{ template "spaced" .Properties }}
    {{- with .Required }}, "required": {{ template "spaced" . }}{{ end }}{{ end }}}}}{{ end }}`
	// Ollama detects tool calls in answers by the first literal text after "if .ToolCalls" in the template. It finds no
	// such text if an action or the end of a block comes first.
	hermesCalls = `  {{- $text := .Content }}{{ if .ToolCalls }}{{ range $i, $_ := .ToolCalls }}{{ if or $i $text }}
<tool_call>{{ else }}<tool_call>{{ end }}
{"name": "{{ .Function.Name }}", "arguments": {{ template "spaced" .Function.Arguments }}}
</tool_call>{{ end }}{{ end }}
`
)

// translate converts a model's Jinja chat template to a Go template. system is the default system message. note
// describes what could not be translated.
func translate(m Model, system string) (template, note string) {
	for _, tools := range []bool{true, false} {
		p := &prober{chat: m.Chat, arguments: m.Arguments, start: addedStart(m.Tokenizer)}
		template = p.template(tools, system)
		if p.failed || !p.agrees(template, tools, system) {
			continue
		}
		if !tools && p.writesTools() {
			note = "the Modelfile's template does not support tools, because lockstep can translate them only from the Hermes format with <tool_call>"
		}
		return template, note
	}
	return "", "the chat template could not be translated for Ollama, so write a TEMPLATE into the Modelfile; llama.cpp reads the original"
}

// prober renders probe conversations with a Jinja template, to find the text that the template writes between messages.
type prober struct {
	chat      *tokenizer.Chat
	arguments tokenizer.JSON
	start     string // start is the start token that Ollama itself prepends to the prompt.
	failed    bool
}

// render returns the prompt for a conversation.
func (p *prober) render(tools tokenizer.JSON, messages []tokenizer.Message) (string, error) {
	chat, err := p.chat.With(tools, p.arguments)
	if err != nil {
		return "", err
	}
	text, err := chat.Render(messages, true)
	return strings.TrimPrefix(text, p.start), err
}

func (p *prober) writesTools() bool {
	text, _ := p.render(probeTools, []tokenizer.Message{{Role: "user", Content: userText}})
	return strings.Contains(text, "second")
}

// between renders a sample conversation with the Jinja chat template, and returns a Go template action that writes the
// text found between two marker strings. If the first marker is empty, the text starts at the beginning of the prompt.
// If the second is empty, it runs to the end. If rendering fails or a marker is not found, between sets p.failed.
func (p *prober) between(from, to string, tools tokenizer.JSON, messages ...tokenizer.Message) string {
	text, err := p.render(tools, messages)
	_, text, found := strings.Cut(text, from)
	if found && to != "" {
		text, _, found = strings.Cut(text, to)
	}
	p.failed = p.failed || err != nil || !found
	return fmt.Sprintf("{{ %q }}", text)
}

func (p *prober) template(tools bool, defaultSystem string) string {
	system, user := tokenizer.Message{Role: "system", Content: systemText}, tokenizer.Message{Role: "user", Content: userText}
	answer := tokenizer.Message{Role: "assistant", Content: answerText}
	later := func(role string) tokenizer.Message { return tokenizer.Message{Role: role, Content: laterText} }
	head := fmt.Sprintf("if $system }}%s{{ $system }}%s\n{{- else }}%s\n{{- end }}\n",
		p.between("", systemText, "", system, user), p.between(systemText, userText, "", system, user), p.between("", userText, "", user))
	steps := [][2]string{ // Each entry holds two consecutive roles, and the text that goes between their messages.
		{"user assistant", p.between(userText, answerText, "", user, answer, later("user"))},
		{"assistant user", p.between(answerText, laterText, "", user, answer, later("user"))},
	}
	ends, define, calls := [][2]string{{"user", p.between(userText, "", "", user)}}, "", ""
	if tools {
		call := tokenizer.Message{Role: "assistant", ToolCalls: "[" + probeCall + "]"}
		result := tokenizer.Message{Role: "tool", Content: resultText}
		head = fmt.Sprintf("if .Tools }}\n  {{- if $system }}%s{{ $system }}%s\n  {{- else }}%s{{ end }}\n  {{- range $i, $_ := .Tools }}{{ if $i }}%s{{ end }}%s{{ end }}%s\n{{- else %s",
			p.between("", systemText, probeTools, system, user), p.between(systemText, firstTool, probeTools, system, user), p.between("", firstTool, probeTools, user),
			p.between(firstTool, secondTool, probeTools, user), toolJSON, p.between(secondTool, userText, probeTools, user), head)
		steps = append(steps, [2]string{"assistant tool", p.between(probeCall+"\n</tool_call>", resultText, "", user, call, result)},
			[2]string{"tool tool", p.between(resultText, laterText, "", user, call, result, later("tool"))},
			[2]string{"tool user", p.between(resultText, laterText, "", user, call, result, later("user"))},
			[2]string{"tool assistant", p.between(resultText, answerText, "", user, call, result, answer, later("user"))})
		ends, define, calls = append(ends, [2]string{"tool", p.between(resultText, "", "", user, call, result)}), spacedJSON, hermesCalls
	}
	initial := ".System"
	if defaultSystem != "" {
		initial = fmt.Sprintf("or .System %q", defaultSystem)
	}
	return define + "{{- $system := " + initial + " }}{{ $last := \"\" }}\n{{- " + head +
		"{{- range .Messages }}{{ if ne .Role \"system\" }}{{ $roles := print $last \" \" .Role }}{{ $last = .Role }}\n" + cases("$roles", steps) +
		"  {{- .Content }}\n" + calls + "{{- end }}{{ end }}\n" + strings.TrimSuffix(cases("$last", ends), "\n")
}

// cases returns Go template actions that act like a switch on the given template variable. Each entry of texts holds a
// value and the action to run for that value.
func cases(variable string, texts [][2]string) (actions string) {
	for _, text := range texts {
		actions += fmt.Sprintf("  {{- if eq %s %q }}%s{{ end }}\n", variable, text[0], text[1])
	}
	return actions
}
