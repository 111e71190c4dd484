package tokenizer

import (
	"slices"
	"strings"

	"github.com/ardanlabs/jinja"

	"github.com/lockstep-ml/lockstep/internal/tokenizer/internal/template"
)

// Phi-4-mini encloses the list of tool calls in an answer with these tags.
const inlineCallsStart, inlineCallsEnd = "<|tool_call|>", "<|/tool_call|>"

// inlinesTools reports whether the template handles tools as Phi-4-mini's does. Such a template reads the tool
// definitions as a string from the system message, and expects tool calls to be part of an answer's content.
func (c *Chat) inlinesTools() bool {
	_, hasTag := c.tokenizer.ID(inlineCallsStart)
	return hasTag && strings.Contains(c.source, "message['tools']") && !strings.Contains(c.source, "tool_calls")
}

// inlineTools adapts the template variables to a template like Phi-4-mini's. It copies the tool definitions into the
// system message, and appends each answer's tool calls to its content.
func inlineTools(values map[string]jinja.Value) {
	// functions formats a list of tools or calls as JSON, without the {"function": …} wrappers of OpenAI's API.
	functions := func(list jinja.Value) string {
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
