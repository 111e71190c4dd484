package language

import (
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/tokenizer"
)

// Hermes-style tool-calling data are already partly formatted: the system message lists the tools, and tool results are
// wrapped in <tool_response> tags. This file keeps the chat template from writing both a second time.

// dedupeToolMarkup adjusts the encoder and the messages so that tool markup appears only once in the rendered chat. It
// drops the encoder's tools if the system message already lists them. It strips <tool_response> tags from tool results
// if the template adds those tags itself.
func (e exampleEncoder) dedupeToolMarkup(messages []tokenizer.Message) (exampleEncoder, []tokenizer.Message) {
	if e.Chat == nil || e.Verbatim {
		return e, messages
	}
	if e.tools != "" && listsTools(example{Messages: messages}.System(), e.tools) {
		e, _ = e.With("", e.arguments) // Ignore the error: With has already accepted these arguments.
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

// listsTools reports whether the system message mentions every tool's name after a <tools> tag. A name may be in double
// quotes (JSON) or single quotes (Python).
func listsTools(system string, tools tokenizer.JSON) bool {
	_, listed, _ := strings.Cut(system, "<tools>")
	all, _ := listOf(value(tools))
	return !slices.ContainsFunc(all, func(tool value) bool {
		name, _ := textOf(functionOf(tool)["name"])
		return !strings.Contains(listed, `"`+name+`"`) && !strings.Contains(listed, "'"+name+"'")
	})
}

// toolResults splits a text that consists of <tool_response> elements into the contents of those elements. Any other
// text is returned as a single result.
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
