package serve

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/model"
)

// The limits on a request to generate.
const (
	maxTokens     = 1 << 15
	maxMessages   = 1024 // the cost of a chat template is quadratic in them
	maxStops      = 16
	maxStopLength = 256 // bytes
)

// generateRequest has the fields that OpenAI's chat completions and completions share, and top_k.
type generateRequest struct {
	Model               string        `json:"model"`
	MaxTokens           *int          `json:"max_tokens"`
	MaxCompletionTokens *int          `json:"max_completion_tokens"`
	Temperature         *float64      `json:"temperature"`
	TopP                *float64      `json:"top_p"`
	TopK                int           `json:"top_k"`
	Seed                *int64        `json:"seed"`
	Stop                any           `json:"stop"`
	Stream              bool          `json:"stream"`
	StreamOptions       streamOptions `json:"stream_options"`
}

func (generateRequest) harmless() harmless {
	return harmless{
		"user": nil, "safety_identifier": nil, "metadata": nil, "store": nil, "service_tier": nil,
		"prompt_cache_key": nil, "prompt_cache_retention": nil, "parallel_tool_calls": nil,
		"n": {"0", "1"}, "best_of": {"1"}, "echo": {"false"}, "suffix": {`""`}, "modalities": {`["text"]`},
		"tools": {"[]"}, "functions": {"[]"}, "tool_choice": {`"none"`, `"auto"`}, "function_call": {`"none"`, `"auto"`},
		"logprobs": {"false"}, "top_logprobs": {"0"}, "logit_bias": {"{}"}, "response_format": {"{}", `{"type": "text"}`},
		"presence_penalty": {"0"}, "frequency_penalty": {"0"}, "repetition_penalty": {"1"}, "min_p": {"0"},
		"reasoning_effort": {`"none"`}, "verbosity": {`"medium"`},
		// These are the defaults of vLLM, which its clients send.
		"min_tokens": {"0"}, "ignore_eos": {"false"}, "stop_token_ids": {"[]"}, "use_beam_search": {"false"}, "length_penalty": {"1"},
		"add_generation_prompt": {"true"}, "continue_final_message": {"false"}, "chat_template_kwargs": {"{}"},
	}
}

type streamOptions struct {
	IncludeUsage bool `json:"include_usage"`
}

func (streamOptions) harmless() harmless { return harmless{"include_obfuscation": nil} }

type completionRequest struct {
	generateRequest
	Prompt any `json:"prompt"`
}

type chatRequest struct {
	generateRequest
	Messages []message `json:"messages"`
}

type message struct {
	Role    string `json:"role"`
	Content any    `json:"content"`
}

// harmless has the fields of an answer that a client sends back whole.
func (message) harmless() harmless {
	return harmless{"tool_calls": {"[]"}, "annotations": nil, "cache_control": nil, "name": {`""`}, "refusal": {`""`}, "reasoning_content": {`""`}}
}

// choice returns the sampling settings, with OpenAI's defaults. Without a seed it draws one.
func (r *generateRequest) choice() (model.Choice, error) {
	c := model.Choice{
		MaxTokens:   *cmp.Or(r.MaxCompletionTokens, r.MaxTokens, new(model.DefaultMaxTokens)),
		Temperature: *cmp.Or(r.Temperature, new(1.0)),
		TopP:        *cmp.Or(r.TopP, new(1.0)),
		TopK:        max(r.TopK, 0), // vLLM and its clients write -1 for all
		Seed:        uint64(*cmp.Or(r.Seed, new(int64(rand.Int32())))),
	}
	switch {
	case c.MaxTokens < 1 || c.MaxTokens > maxTokens:
		field := "max_tokens"
		if r.MaxCompletionTokens != nil {
			field = "max_completion_tokens"
		}
		return c, badField(field, "is %d; expected 1 to %d", c.MaxTokens, maxTokens)
	case c.Temperature < 0:
		return c, badField("temperature", "is %v; expected at least 0", c.Temperature)
	case c.TopP <= 0 || c.TopP > 1:
		return c, badField("top_p", "is %v; expected a probability above 0 and at most 1", c.TopP)
	case r.TopK < -1:
		return c, badField("top_k", "is %d; expected a number of tokens, or 0 for all", r.TopK)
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

// conversation returns the messages as plain text.
func (r *chatRequest) conversation() (messages []model.Message, err error) {
	if len(r.Messages) == 0 {
		return nil, badField("messages", "is missing or empty")
	}
	if len(r.Messages) > maxMessages {
		return nil, badField("messages", "has %d elements; expected at most %d", len(r.Messages), maxMessages)
	}
	for i, m := range r.Messages {
		if m.Role == "developer" {
			m.Role = "system"
		}
		if !slices.Contains([]string{"system", "user", "assistant"}, m.Role) {
			return nil, badField(fmt.Sprintf("messages[%d].role", i), "is %q; expected system, user or assistant", m.Role)
		}
		text, ok := textOf(m.Content)
		if !ok {
			return nil, badField(fmt.Sprintf("messages[%d].content", i), "expected a string, or an array of parts that have only a type and a text")
		}
		messages = append(messages, model.Message{Role: m.Role, Content: text})
	}
	return messages, nil
}

// textOf returns the content of a message, whose parts become lines.
func textOf(content any) (string, bool) {
	parts, ok := content.([]any)
	if !ok {
		text, ok := content.(string)
		return text, ok
	}
	var all []byte
	for i, part := range parts {
		fields, _ := part.(map[string]any)
		text, ok := fields["text"].(string)
		maps.DeleteFunc(fields, func(name string, value any) bool {
			return value == nil || name == "text" || name == "type" || name == "cache_control"
		})
		if !ok || len(fields) > 0 {
			return "", false
		}
		if i > 0 {
			all = append(all, '\n')
		}
		all = append(all, text...)
	}
	return string(all), true
}

// prompt returns the only prompt of a completion.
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
