package language

import (
	"encoding/json"
	"slices"
	"strings"
	"unicode"

	"github.com/lockstep-ml/lockstep/internal/task/answer"
	"github.com/lockstep-ml/lockstep/internal/tokenizer"
)

// These tags enclose a tool call in the Hermes format, which Qwen, SmolLM3 and the chatml template use.
const (
	ToolCallStart = "<tool_call>"
	toolCallEnd   = "</tool_call>"
)

type toolCall = answer.ToolCall

// ParseToolCallsOf splits an answer into its well-formed tool calls and the remaining text. It implements
// model.ParseToolCallsOf.
func ParseToolCallsOf(answer string, tools tokenizer.JSON) (text string, calls []toolCall) {
	var rest strings.Builder
	for answer != "" {
		at := BeforeToolCall(answer)
		found, after := parseToolCall(answer[at:], tools)
		if found == nil {
			at = min(at+1, len(answer))
			after = answer[at:]
		}
		rest.WriteString(answer[:at])
		calls, answer = append(calls, found...), after
	}
	if len(calls) == 0 {
		return rest.String(), nil
	}
	return strings.TrimRightFunc(rest.String(), unicode.IsSpace), calls
}

// BeforeToolCall returns the length of the text before the first tag that starts a tool call, or that may do so once
// more text follows. It implements model.BeforeToolCall.
func BeforeToolCall(text string) int {
	forms := callForms()
	for at := range len(text) {
		if text[at] == '<' && slices.ContainsFunc(forms, func(f callForm) bool {
			return strings.HasPrefix(text[at:], f.start) || strings.HasPrefix(f.start, text[at:])
		}) {
			return at
		}
	}
	return len(text)
}

// parseToolCall parses the tool calls between the start tag at the beginning of a text and its end tag. It returns no
// calls if they are malformed. Strings inside the calls may themselves contain the tags.
func parseToolCall(text string, tools tokenizer.JSON) (calls []toolCall, rest string) {
	for _, form := range callForms() {
		body, starts := strings.CutPrefix(text, form.start)
		if !starts {
			continue
		}
		calls, rest = form.parse(body, tools)
		rest, valid := strings.CutPrefix(strings.TrimLeftFunc(rest, unicode.IsSpace), form.end)
		for i, call := range calls {
			if call.Arguments == "" {
				calls[i].Arguments = "{}"
			}
			valid = valid && call.Name != "" && calls[i].Arguments[0] == '{' && json.Valid([]byte(calls[i].Arguments))
		}
		if valid && len(calls) > 0 {
			return calls, rest
		}
	}
	return nil, ""
}

// beginsCall reports whether a text contains the start tag of a tool call.
func beginsCall(text string) bool {
	return slices.ContainsFunc(callForms(), func(f callForm) bool { return strings.Contains(text, f.start) })
}

// isMarkup reports whether a special token belongs in the text of an answer, because it delimits a call or the reasoning.
func isMarkup(token string) bool {
	return slices.Contains([]string{gemmaQuote, "<|channel>", "<channel|>"}, token) ||
		slices.ContainsFunc(callForms(), func(f callForm) bool { return token == f.start || token == f.end })
}
