package language

import (
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/pkg/tokenizer"
)

// Data in the Hermes style are partly formatted already: the system message lists the tools, and the
// results of tools have their tags. A template would write both a second time.

// once returns an encoder and messages with which the template writes the tools and the tags of their results once.
func (e exampleEncoder) once(messages []tokenizer.Message) (exampleEncoder, []tokenizer.Message) {
	if e.Chat == nil || e.Verbatim {
		return e, messages
	}
	if e.tools != "" && listsTools(example{Messages: messages}.System(), e.tools) {
		e, _ = e.With("", e.arguments) // it has accepted them before
	}
	if !strings.Contains(e.Chat.Source(), "tool_response") {
		return e, messages
	}
	bare := make([]tokenizer.Message, 0, len(messages))
	for _, m := range messages {
		contents := []string{m.Content}
		if m.Role == "tool" {
			contents = toolResults(m.Content)
		}
		for _, m.Content = range contents {
			bare = append(bare, m)
		}
	}
	return e, bare
}

// listsTools reports whether a system message names all tools after a tag <tools>, in JSON or as Python prints them.
func listsTools(system string, tools tokenizer.JSON) bool {
	_, listed, _ := strings.Cut(system, "<tools>")
	all, _ := listOf(value(tools))
	return !slices.ContainsFunc(all, func(tool value) bool {
		schema := objectOf(tool)
		if schema.has("function") {
			schema = objectOf(schema["function"])
		}
		name, _ := textOf(schema["name"])
		return !strings.Contains(listed, `"`+name+`"`) && !strings.Contains(listed, "'"+name+"'")
	})
}

// toolResults returns the results in a text that consists of <tool_response> elements. Any other text is one result.
func toolResults(text string) (results []string) {
	for rest := text; results == nil || rest != ""; rest = strings.TrimSpace(rest) {
		inner, opened := strings.CutPrefix(strings.TrimSpace(rest), "<tool_response>")
		result, after, closed := strings.Cut(inner, "</tool_response>")
		if !opened || !closed {
			return []string{text}
		}
		results, rest = append(results, strings.Trim(result, "\r\n")), after
	}
	return results
}
