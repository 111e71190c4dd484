package model

import (
	"github.com/lockstep-ml/lockstep/internal/heldout/answers"
	"github.com/lockstep-ml/lockstep/pkg/tokenizer"
)

// ToolCallStart opens a tool call in the Hermes form, which Qwen, SmolLM3 and the template chatml have.
const ToolCallStart = answers.ToolCallStart

// ChatOptions give a chat template more than the messages.
type ChatOptions struct {
	// Tools lists the functions that the model may call, as in OpenAI's API.
	Tools tokenizer.JSON
	// TemplateArguments is an object such as {"enable_thinking": false}; by default that of training.
	TemplateArguments tokenizer.JSON
}

// ParseToolCalls separates the calls from the rest of an answer. It knows the Hermes form,
// <tool_call>{"name": …, "arguments": {…}}</tool_call>, and those of Qwen3.5, Gemma 4 and Phi-4-mini. A call that is
// cut off or malformed stays in the text. Names and arguments are not checked against the tools.
func ParseToolCalls(answer string) (text string, calls []ToolCall) {
	return answers.ParseToolCalls(answer)
}

// ParseToolCallsOf is ParseToolCalls for an answer to ChatOptions.Tools. Qwen3.5 writes strings without quotes, so only
// the tools tell the string "12" from the number.
func ParseToolCallsOf(answer string, tools tokenizer.JSON) (text string, calls []ToolCall) {
	return answers.ParseToolCallsOf(answer, tools)
}

// BeforeToolCall returns the length of the text before the first tag that starts a call, or before a part of such a tag at its end.
func BeforeToolCall(text string) int {
	return answers.BeforeToolCall(text)
}
