package serve

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/tokenizer"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// These constants limit the parameters of a text generation request.
const (
	maxTokens     = 1 << 15
	maxStops      = 16
	maxStopLength = 256 // bytes
)

// generateRequest holds the request fields that OpenAI's completions and chat completions APIs have in common. It also
// has two extensions, top_k and repetition_penalty.
type generateRequest struct {
	Model               string        `json:"model"`
	MaxTokens           *int          `json:"max_tokens"`
	MaxCompletionTokens *int          `json:"max_completion_tokens"`
	Temperature         *float64      `json:"temperature"`
	TopP                *float64      `json:"top_p"`
	TopK                int           `json:"top_k"`
	RepetitionPenalty   *float64      `json:"repetition_penalty"`
	Seed                *int64        `json:"seed"`
	Stop                any           `json:"stop"`
	Stream              bool          `json:"stream"`
	StreamOptions       streamOptions `json:"stream_options"`
}

func (generateRequest) unapplied() unapplied {
	return unapplied{
		"user": nil, "safety_identifier": nil, "metadata": nil, "store": nil, "service_tier": nil,
		"prompt_cache_key": nil, "prompt_cache_retention": nil, "parallel_tool_calls": nil,
		"n": {"0", "1"}, "best_of": {"1"}, "echo": {"false"}, "suffix": {`""`}, "modalities": {`["text"]`},
		"tools": {"[]"}, "functions": {"[]"}, "tool_choice": {`"none"`, `"auto"`}, "function_call": {`"none"`, `"auto"`},
		"logprobs": {"false"}, "logit_bias": {"{}"}, "response_format": {"{}", `{"type": "text"}`},
		"presence_penalty": {"0"}, "frequency_penalty": {"0"}, "min_p": {"0"},
		"guided_json": {"{}"}, "guided_regex": {`""`}, "guided_choice": {"[]"}, "guided_grammar": {`""`}, "grammar": {`""`}, "structured_outputs": {"{}"},
		// These are vLLM's default values, which its clients send explicitly.
		"min_tokens": {"0"}, "ignore_eos": {"false"}, "stop_token_ids": {"[]"}, "use_beam_search": {"false"},
		"length_penalty": {"1"}, "add_generation_prompt": {"true"}, "continue_final_message": {"false"}, "chat_template_kwargs": {"{}"},
	}
}

// isHint reports whether a request field only fine-tunes decoding on other inference servers. The response is still
// usable if such a field is ignored.
func isHint(name string) bool {
	return slices.Contains([]string{"min_p", "min_tokens", "ignore_eos", "stop_token_ids", "use_beam_search", "length_penalty"}, name)
}

type streamOptions struct {
	IncludeUsage bool `json:"include_usage"`
}

func (streamOptions) unapplied() unapplied { return unapplied{"include_obfuscation": nil} }

type completionRequest struct {
	generateRequest
	Prompt any `json:"prompt"`
}

type chatRequest struct {
	generateRequest
	Messages      []message      `json:"messages"`
	Tools         tokenizer.JSON `json:"tools"`
	ToolChoice    any            `json:"tool_choice"`
	ParallelCalls *bool          `json:"parallel_tool_calls"`
	Arguments     tokenizer.JSON `json:"chat_template_kwargs"`
}

type message struct {
	Role       string         `json:"role"`
	Content    any            `json:"content"`
	ToolCalls  tokenizer.JSON `json:"tool_calls"`
	ToolCallID string         `json:"tool_call_id"`
	Name       string         `json:"name"`
}

// unapplied lists the extra fields that a message may have when a client sends an earlier response back unchanged. They
// are ignored.
func (message) unapplied() unapplied {
	return unapplied{"annotations": nil, "cache_control": nil}
}

// choice validates the request's sampling settings, and fills in OpenAI's defaults. If the request has no seed, it
// picks a random one.
func (r *generateRequest) choice() (model.Choice, error) {
	c := model.Choice{
		MaxTokens:         *cmp.Or(r.MaxCompletionTokens, r.MaxTokens, new(model.DefaultMaxTokens)),
		Temperature:       *cmp.Or(r.Temperature, new(1.0)),
		TopP:              *cmp.Or(r.TopP, new(1.0)),
		TopK:              max(r.TopK, 0), // vLLM and its clients send -1 to consider all tokens.
		RepetitionPenalty: *cmp.Or(r.RepetitionPenalty, new(1.0)),
		Seed:              uint64(*cmp.Or(r.Seed, new(int64(rand.Int32())))),
	}
	switch {
	case c.MaxTokens < 1 || c.MaxTokens > maxTokens:
		field := "max_tokens"
		if r.MaxCompletionTokens != nil {
			field = "max_completion_tokens"
		}
		return c, badField(field, "%d is out of range; expected 1 to %d", c.MaxTokens, maxTokens)
	case c.Temperature < 0:
		return c, badField("temperature", "%v is out of range; expected at least 0", c.Temperature)
	case c.TopP <= 0 || c.TopP > 1:
		return c, badField("top_p", "%v is out of range; expected a probability above 0 and at most 1", c.TopP)
	case c.RepetitionPenalty <= 0:
		return c, badField("repetition_penalty", "%v is out of range; expected a number above 0, where 1 is no penalty", c.RepetitionPenalty)
	case r.TopK < -1:
		return c, badField("top_k", "%d is out of range; expected a number of tokens, or 0 for all", r.TopK)
	}
	return c, nil
}

// stops returns the stop sequences.
func (r *generateRequest) stops() (stops []string, err error) {
	list, ok := r.Stop.([]any)
	if !ok && r.Stop != nil {
		list = []any{r.Stop}
	}
	for _, v := range list {
		stop, _ := v.(string)
		if stop == "" || len(stop) > maxStopLength || len(stops) == maxStops {
			return nil, badField("stop", "expected up to %d strings of 1 to %d bytes", maxStops, maxStopLength)
		}
		stops = append(stops, stop)
	}
	return stops, nil
}

// conversation validates the request's messages and converts their content to plain text. It reports each field that it
// drops to the callback.
func (r *chatRequest) conversation(ignore func(path string)) (messages []model.Message, err error) {
	if len(r.Messages) == 0 {
		return nil, badField("messages", "this field is missing or empty; send at least one message")
	}
	for i, m := range r.Messages {
		if m.Role == "developer" {
			m.Role = "system"
		}
		if !slices.Contains([]string{"system", "user", "assistant", "tool"}, m.Role) {
			return nil, badField(fmt.Sprintf("messages[%d].role", i), "%q is not a known role; expected system, user, assistant or tool", m.Role)
		}
		ignoreField := func(field string) { ignore(fmt.Sprintf("messages[%d].%s", i, field)) }
		m.dropMisplaced(ignoreField)
		text, ok := textOf(m.Content, ignoreField)
		if !ok && (m.Content != nil || m.ToolCalls == "") {
			return nil, badField(fmt.Sprintf("messages[%d].content", i), "expected a string, or an array of parts of type text")
		}
		messages = append(messages, model.Message{Role: m.Role, Content: text, ToolCalls: m.ToolCalls, ToolCallID: m.ToolCallID, Name: m.Name})
	}
	return messages, nil
}

// dropMisplaced clears the tool-calling fields that are not valid for the message's role, and reports each of them to
// the callback.
func (m *message) dropMisplaced(ignore func(field string)) {
	if m.ToolCalls != "" && m.Role != "assistant" {
		m.ToolCalls = ""
		ignore("tool_calls")
	}
	if m.ToolCallID != "" && m.Role != "tool" {
		m.ToolCallID = ""
		ignore("tool_call_id")
	}
}

// options returns the tools and the extra arguments that are passed to the chat template along with the messages.
func (r *chatRequest) options() (model.ChatOptions, error) {
	o := model.ChatOptions{Tools: r.Tools}
	var tools []map[string]json.RawMessage
	var arguments map[string]json.RawMessage
	switch {
	case r.Tools != "" && json.Unmarshal([]byte(r.Tools), &tools) != nil:
		return o, badField("tools", "expected an array of objects")
	case r.Arguments != "" && json.Unmarshal([]byte(r.Arguments), &arguments) != nil:
		return o, badField("chat_template_kwargs", "expected an object")
	case r.ToolChoice == "none":
		o.Tools = ""
	case r.ToolChoice != nil && r.ToolChoice != "auto":
		return o, badField("tool_choice", `expected "auto" or "none"; forcing a tool call is not supported`)
	}
	if len(arguments) > 0 {
		o.TemplateArguments = r.Arguments
	}
	return o, nil
}

// textOf returns a message's content as a string. If the content is an array of text parts, they are joined with
// newlines. It returns false if the content is not text.
func textOf(content any, ignore func(field string)) (string, bool) {
	parts, ok := content.([]any)
	if !ok {
		text, ok := content.(string)
		return text, ok
	}
	var all []byte
	for i, part := range parts {
		fields, _ := part.(map[string]any)
		text, ok := fields["text"].(string)
		if !ok || fields["image_url"] != nil || fields["input_audio"] != nil || fields["file"] != nil {
			return "", false
		}
		for _, name := range slices.Sorted(maps.Keys(fields)) {
			if fields[name] != nil && name != "text" && name != "type" && name != "cache_control" {
				ignore(fmt.Sprintf("content[%d].%.100s", i, name))
			}
		}
		if i > 0 {
			all = append(all, '\n')
		}
		all = append(all, text...)
	}
	return string(all), true
}

// prompt returns the request's prompt. It accepts a string or an array with exactly one string.
func (r *completionRequest) prompt() (string, error) {
	prompt := r.Prompt
	if list, ok := prompt.([]any); ok && len(list) == 1 {
		prompt = list[0]
	}
	text, ok := prompt.(string)
	if !ok {
		return "", badField("prompt", "expected one string")
	}
	return text, nil
}
