package serve

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/model"
)

// The limits on a request to generate.
const (
	maxTokens     = 1 << 15
	maxStops      = 16
	maxStopLength = 256 // bytes
)

// generateRequest has the fields of OpenAI's chat completions and completions, and top_k.
type generateRequest struct {
	Model    string `json:"model"`
	Prompt   any    `json:"prompt"`
	Messages []struct {
		Role    string `json:"role"`
		Content any    `json:"content"`
	} `json:"messages"`
	MaxTokens           *int     `json:"max_tokens"`
	MaxCompletionTokens *int     `json:"max_completion_tokens"`
	Temperature         *float64 `json:"temperature"`
	TopP                *float64 `json:"top_p"`
	TopK                int      `json:"top_k"`
	Seed                *int64   `json:"seed"`
	Stop                any      `json:"stop"`
	Stream              bool     `json:"stream"`
	StreamOptions       struct {
		IncludeUsage bool `json:"include_usage"`
	} `json:"stream_options"`

	// These would change the result, so they are refused and not ignored.
	N                int            `json:"n"`
	Echo             bool           `json:"echo"`
	Suffix           string         `json:"suffix"`
	Tools            []any          `json:"tools"`
	Logprobs         any            `json:"logprobs"`
	LogitBias        map[string]any `json:"logit_bias"`
	PresencePenalty  float64        `json:"presence_penalty"`
	FrequencyPenalty float64        `json:"frequency_penalty"`
	ResponseFormat   struct {
		Type string `json:"type"`
	} `json:"response_format"`
}

func (r *generateRequest) checkSupported() error {
	for _, f := range []struct {
		name string
		used bool
	}{
		{"n", r.N != 0 && r.N != 1}, {"echo", r.Echo}, {"suffix", r.Suffix != ""}, {"tools", len(r.Tools) > 0},
		{"logprobs", r.Logprobs != nil && r.Logprobs != false}, {"logit_bias", len(r.LogitBias) > 0},
		{"presence_penalty", r.PresencePenalty != 0}, {"frequency_penalty", r.FrequencyPenalty != 0},
		{"response_format", r.ResponseFormat.Type != "" && r.ResponseFormat.Type != "text"},
	} {
		if f.used {
			return badField(f.name, "is not supported; leave it out")
		}
	}
	return nil
}

// choice returns the sampling settings, with OpenAI's defaults. Without a seed it draws one.
func (r *generateRequest) choice() (model.Choice, error) {
	c := model.Choice{
		MaxTokens:   *cmp.Or(r.MaxCompletionTokens, r.MaxTokens, new(model.DefaultMaxTokens)),
		Temperature: *cmp.Or(r.Temperature, new(1.0)),
		TopP:        *cmp.Or(r.TopP, new(1.0)),
		TopK:        r.TopK,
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
	case c.TopK < 0:
		return c, badField("top_k", "is %d; expected a number of tokens, or 0 for all", c.TopK)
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
func (r *generateRequest) conversation() (messages []model.Message, err error) {
	if len(r.Messages) == 0 {
		return nil, badField("messages", "is missing or empty")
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
			return nil, badField(fmt.Sprintf("messages[%d].content", i), "expected a string, or an array of parts of type text")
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
		if !ok {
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
func (r *generateRequest) prompt() (string, error) {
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
