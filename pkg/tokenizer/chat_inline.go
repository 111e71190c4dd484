package tokenizer

import (
	"slices"
	"strings"

	"github.com/ardanlabs/jinja"

	"github.com/lockstep-ml/lockstep/pkg/tokenizer/internal/template"
)

// The tags around the list of calls in an answer of Phi-4-mini.
const inlineCallsStart, inlineCallsEnd = "<|tool_call|>", "<|/tool_call|>"

// inlinesTools reports whether the template is like that of Phi-4-mini: it reads the tools as a text in
// the system message, and leaves it to the content of an answer to hold the calls.
func (c *Chat) inlinesTools() bool {
	_, hasTag := c.tokenizer.ID(inlineCallsStart)
	return hasTag && strings.Contains(c.source, "message['tools']") && !strings.Contains(c.source, "tool_calls")
}

// inlineTools moves the tools and the calls of a template's values to where inlinesTools expects them.
func inlineTools(values map[string]jinja.Value) {
	functions := func(list jinja.Value) string { // without the wrappers of OpenAI's API
		items := slices.Clone(list.AsList().Items)
		for i, item := range items {
			if function := member(item, "function"); function.IsDict() {
				items[i] = function
			}
		}
		return template.JSON(jinja.NewList(items))
	}
	messages := values["messages"].AsList().Items
	for _, m := range messages {
		if calls := member(m, "tool_calls"); calls.IsList() {
			m.AsDict().Set("content", jinja.NewString(member(m, "content").AsString()+inlineCallsStart+functions(calls)+inlineCallsEnd))
		}
	}
	if !values["tools"].IsTruthy() {
		return
	}
	if member(messages[0], "role").AsString() != "system" {
		messages = slices.Insert(messages, 0, jinja.NewDict())
		messages[0].AsDict().Set("role", jinja.NewString("system"))
		messages[0].AsDict().Set("content", jinja.NewString(""))
	}
	messages[0].AsDict().Set("tools", jinja.NewString(functions(values["tools"])))
	values["messages"] = jinja.NewList(messages)
}
