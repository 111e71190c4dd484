package tokenizer

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

// These templates have the structure of the published ones, in few words.
const (
	// As in Gemma 4, the results of calls and the text beside them stand inside the model's turn, and only a prompt has an empty thinking block.
	channelTemplate = `{%- set s = namespace(open=false) %}
{%- for tool in tools or [] %}[{% for key, value in tool.function|dictsort %}{{ key }}={{ value }} {% endfor %}]{% endfor %}
{%- for m in messages if m.role != 'tool' %}
	{%- if loop.first or loop.previtem.role != m.role %}{{ m.role }}:{% endif %}
	{%- if m.reasoning_content %}<|channel>thought{{ '\n' + m.reasoning_content + '\n' }}<channel|>{% endif %}
	{%- for call in m.tool_calls or [] %}call:{{ call.function.name }}{% endfor %}
	{%- set results = messages|selectattr('role', 'eq', 'tool')|map(attribute='content')|list if m.tool_calls else [] %}
	{%- for result in results %}<|tool_response>{{ result }};{% endfor %}
	{{- m.content }}
	{%- set s.open = results|length > 0 %}
	{%- if m.tool_calls and not results %}<|tool_response>{% elif m.content or not results %}<turn|>{% endif %}
{%- endfor %}
{%- if add_generation_prompt and not s.open %}assistant:{% if not enable_thinking %}{{ '<|channel>thought\n<channel|>' }}{% endif %}
{%- elif add_generation_prompt and enable_thinking %}{{ '<|channel>thought\n' }}{% endif %}`
	// As in Qwen3.5, a prompt opens the thinking block, and arguments are written one by one.
	parameterTemplate = `{{ tools|tojson if tools }}{% for m in messages %}{{ m.role }}:
	{%- if m.role == 'assistant' and loop.last %}{{ '<think>\n' ~ m.reasoning_content|trim ~ '\n</think>\n\n' }}{% endif %}{{ m.content }}
	{%- for call in m.tool_calls or [] %}{{ call.function.name }}{% for key, value in call.function.arguments|items %} {{ key }}={{ value|string }}{% endfor %}{% endfor %}<turn|>
{%- endfor %}{% if add_generation_prompt %}assistant:{{ '<think>\n' if enable_thinking else '<think>\n\n</think>\n\n' }}{% endif %}`
	// As in Phi-4-mini, the tools are a text in the system message, and calls are unknown.
	inlineTemplate = `{% for message in messages %}{{ message.role }}:{{ message.content }}{{ message['tools'] }}<turn|>{% endfor %}{{ 'assistant:' if add_generation_prompt }}`
)

// asciiTokenizer has a token for each ASCII character, and the special tokens of the templates above.
func asciiTokenizer(t *testing.T) *Tokenizer {
	vocabulary, added := map[string]int{}, []any{}
	for id, token := range []string{"<turn|>", "<|tool_response>", "<|channel>", "<channel|>", inlineCallsStart, inlineCallsEnd} {
		vocabulary[token], added = id, append(added, map[string]any{"id": id, "content": token, "special": true})
	}
	for c := range rune(128) {
		vocabulary[string(c)] = len(vocabulary)
	}
	file, err := json.Marshal(map[string]any{"added_tokens": added, "decoder": map[string]any{"type": "Fuse"},
		"model": map[string]any{"type": "BPE", "vocab": vocabulary, "merges": []any{}}})
	check(t, err)
	tok, err := Load(fstest.MapFS{File: {Data: file}, generationFile: {Data: []byte(`{"eos_token_id": [0, 1]}`)}})
	check(t, err)
	return tok
}

func TestAnswersOfCurrentFamilies(t *testing.T) {
	const tools, thinks = `[{"type": "function", "function": {"name": "f", "Zone": 1}}]`, `{"enable_thinking": true}`
	ask, result := Message{Role: "user", Content: "q"}, Message{Role: "tool", Content: "3"}
	say, reason := Message{Role: "assistant", Content: "a"}, Message{Role: "assistant", Content: "a", Reasoning: "r"}
	call := Message{Role: "assistant", ToolCalls: `[{"name": "f", "arguments": {"x": null}}]`}
	talk := Message{Role: "assistant", Content: "wait", ToolCalls: call.ToolCalls}
	tok := asciiTokenizer(t)
	for _, c := range []struct {
		template         string
		tools, arguments JSON
		messages         []Message
		want             string
	}{
		{channelTemplate, "", "", []Message{ask, reason}, "user:q<turn|>assistant:<|channel>thought\n<channel|>⟦a<turn|>⟧"},
		{channelTemplate, "", thinks, []Message{ask, reason}, "user:q<turn|>assistant:⟦<|channel>thought\nr\n<channel|>a<turn|>⟧"},
		{channelTemplate, tools, "", []Message{ask, call}, "[name=f Zone=1 ]user:q<turn|>assistant:<|channel>thought\n<channel|>⟦call:f<|tool_response>⟧"},
		{channelTemplate, "", "", []Message{ask, call, result, say}, "user:q<turn|>assistant:call:f<|tool_response>3;⟦a<turn|>⟧"},
		{channelTemplate, "", thinks, []Message{ask, call, result, say}, "user:q<turn|>assistant:call:f<|tool_response>3;<|channel>thought\n⟦<channel|>a<turn|>⟧"},
		{channelTemplate, "", thinks, []Message{ask, talk, result, reason}, "user:q<turn|>assistant:call:f<|tool_response>3;wait<turn|><|channel>thought\n⟦r\n<channel|>a<turn|>⟧"},
		{parameterTemplate, "", thinks, []Message{ask, reason}, "user:q<turn|>assistant:<think>\n⟦r\n</think>\n\na<turn|>⟧"},
		{parameterTemplate, "", "", []Message{ask, call}, "user:q<turn|>assistant:<think>\n\n</think>\n\n⟦f x=None<turn|>⟧"},
		{inlineTemplate, tools, "", []Message{ask, talk},
			`system:[{"name": "f", "Zone": 1}]<turn|>user:q<turn|>assistant:⟦wait<|tool_call|>[{"name": "f", "arguments": {"x": null}}]<|/tool_call|><turn|>⟧`},
	} {
		chat, err := tok.NewChat(c.template)
		check(t, err)
		chat, err = chat.With(c.tools, c.arguments)
		check(t, err)
		got, err := chat.EncodeLastAnswer(c.messages)
		check(t, err)
		prompt, err := chat.EncodePrompt(c.messages[:len(c.messages)-1])
		check(t, err)
		start := slices.Index(got.Answer, true)
		if text := tok.Decode(got.IDs[:start], false) + "⟦" + tok.Decode(got.IDs[start:], false) + "⟧"; text != c.want ||
			!slices.Equal(got.IDs[:start], prompt) || slices.Contains(got.Answer[start:], false) {
			t.Errorf("%s:\n got %q\nwant %q", strings.TrimSpace(c.template[:20]), text, c.want)
		}
	}
}
