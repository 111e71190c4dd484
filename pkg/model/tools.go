package model

import (
	"encoding/json"
	"slices"
	"strings"
	"unicode"

	"github.com/lockstep-ml/lockstep/pkg/tokenizer"
)

// The tags around a tool call in the Hermes form, which Qwen, SmolLM3 and the template chatml have.
const (
	ToolCallStart = "<tool_call>"
	toolCallEnd   = "</tool_call>"
)

// ChatOptions give a chat template more than the messages.
type ChatOptions struct {
	// Tools lists the functions that the model may call, as in OpenAI's API.
	Tools tokenizer.JSON
	// TemplateArguments is an object such as {"enable_thinking": false}; by default that of training.
	TemplateArguments tokenizer.JSON
}

// ToolCall is a call of a function in an answer.
type ToolCall struct {
	Name string `json:"name"`
	// Arguments is an object.
	Arguments tokenizer.JSON `json:"arguments"`
}

// ParseToolCalls separates the calls from the rest of an answer. It knows the Hermes form,
// <tool_call>{"name": …, "arguments": {…}}</tool_call>, and those of Qwen3.5, Gemma 4 and Phi-4-mini. A call that is
// cut off or malformed stays in the text. Names and arguments are not checked against the tools.
func ParseToolCalls(answer string) (text string, calls []ToolCall) {
	return ParseToolCallsOf(answer, "")
}

// ParseToolCallsOf is ParseToolCalls for an answer to ChatOptions.Tools. Qwen3.5 writes strings without quotes, so only
// the tools tell the string "12" from the number.
func ParseToolCallsOf(answer string, tools tokenizer.JSON) (text string, calls []ToolCall) {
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

// BeforeToolCall returns the length of the text before the first tag that starts a call, or before a part of such a tag at its end.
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

// parseToolCall reads the calls between two tags that begin a text, or none. Their strings may contain the tags too.
func parseToolCall(text string, tools tokenizer.JSON) (calls []ToolCall, rest string) {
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

// isMarkup reports whether a special token belongs in the text of an answer, because it delimits a call or the reasoning.
func isMarkup(token string) bool {
	return slices.Contains([]string{gemmaQuote, "<|channel>", "<channel|>"}, token) ||
		slices.ContainsFunc(callForms(), func(f callForm) bool { return token == f.start || token == f.end })
}
