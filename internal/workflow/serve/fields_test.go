package serve

import (
	"strings"
	"testing"
)

func TestEveryFieldIsAppliedNamedOrRefused(t *testing.T) {
	table, chat, embed := start(t, flats), start(t, chatModel(t)), start(t, embeddingModel(t))
	const talk, user = "/v1/chat/completions", `{"max_tokens": 1, "messages": [{"role": "user", "content": "a"`
	const hello, complete = user + `}], `, `{"max_tokens": 1, "prompt": "a", `
	const infer, inputs = "/v2/models/m/infer", `{"inputs": [{"name": "city", "datatype": "BYTES", "shape": [1], "data": ["Bern"]},
		{"name": "age", "datatype": "INT32", "shape": [1], "data": [1]}, {"name": "area", "datatype": "FP32", "shape": [1], "data": [50]`
	for _, c := range []struct {
		server     *Server
		path, body string
		field      string // that is refused or, behind a ~, named in a warning
	}{
		{chat, talk, hello + `"functions": [{"name": "switch"}]}`, "functions"},
		{chat, talk, hello + `"tools": [{}]}`, "tools"},
		{chat, talk, hello + `"tool_choice": "required"}`, "tool_choice"},
		{chat, talk, hello + `"repetition_penalty": 0}`, "repetition_penalty"},
		{chat, talk, hello + `"min_p": 0.1}`, "~min_p"},
		{chat, talk, hello + `"presence_penalty": 0.1}`, "presence_penalty"},
		{chat, talk, hello + `"temprature": 0}`, "~temprature"},
		{chat, talk, hello + `"response_format": {"type": "json_object"}}`, "response_format"},
		{chat, talk, hello + `"stream_options": {"continuous_usage_stats": true}}`, "~stream_options.continuous_usage_stats"},
		{chat, talk, hello + `"prompt": "b"}`, "~prompt"},
		{chat, talk, user + `, "name": "anna"}]}`, ""},
		{chat, talk, user + `, "id": "7"}], "stream": true}`, "~messages[0].id"},
		{chat, talk, user + `, "reasoning_content": "b"}]}`, "~messages[0].reasoning_content"},
		{chat, talk, user + `, "tool_call_id": "1"}]}`, "~messages[0].tool_call_id"},
		{chat, talk, hello + `"reasoning_effort": "low"}`, "~reasoning_effort"},
		{chat, talk, hello + `"guided_choice": ["a"]}`, "guided_choice"},
		{chat, talk, `{"max_tokens": 1, "messages": [{"role": "user", "content": [{"text": "a", "id": "1"}]}]}`, "~messages[0].content[0].id"},
		{embed, "/v1/embeddings", `{"input": "w4", "truncate": "END"}`, "~truncate"},
		{chat, talk, `{"messages": [{"role": "user", "content": [{"text": "a", "image_url": "b"}]}]}`, "messages[0].content"},
		{chat, talk, user + `, "refusal": null, "tool_calls": [], "annotations": []}]}`, ""},
		{chat, talk, hello + `"user": "u", "n": 1, "repetition_penalty": 1.2, "min_p": 0, "functions": null, "response_format": { "type":"text" }}`, ""},
		{chat, talk, hello + `"top_k": -1, "min_tokens": 0, "length_penalty": 1, "ignore_eos": false, "chat_template_kwargs": {}}`, ""},
		{chat, talk, hello + `"top_k": -2}`, "top_k"},
		{chat, talk, hello + `"ignore_eos": true}`, "~ignore_eos"},
		{chat, talk, user + `, "name": "", "reasoning_content": "", "cache_control": {"type": "ephemeral"}}]}`, ""},
		{chat, talk, `{"max_tokens": 1, "messages": [{"role": "user", "content": [{"type": "text", "text": "a", "image_url": null}]}]}`, ""},
		{chat, "/v1/completions", complete + `"messages": []}`, "~messages"},
		{chat, "/v1/completions", complete + `"logprobs": 0}`, "logprobs"},
		{chat, "/v1/completions", complete + `"best_of": 1, "echo": false, "logit_bias": {}}`, ""},
		{embed, "/v1/embeddings", `{"input": "w4", "input_type": "clustering"}`, "~input_type"},
		{embed, "/v1/embeddings", `{"input": "w4", "input_type": "query"}`, ""}, // its prompt for queries is empty
		{embed, "/v1/embeddings", `{"input": "w4", "user": "u"}`, ""},
		{table, infer, inputs + `, "parameters": {"shared_memory_region": "r"}}]}`, "inputs[2].parameters.shared_memory_region"},
		{table, infer, inputs + `}], "parameters": {"sequence_id": 7}}`, "~parameters.sequence_id"},
		{table, infer, inputs + `}], "outputs": [{"name": "values", "parameters": {"top": 1}}]}`, "~outputs[0].parameters.top"},
		{table, infer, inputs + `, "parameters": {"content_type": "np"}}], "model_name": "m", "id": "1"}`, ""},
	} {
		w := send(c.server, c.path, c.body)
		got := w.Body.String()
		ok := w.Code == 200 && !strings.Contains(got, "was ignored")
		if field, ignored := strings.CutPrefix(c.field, "~"); ignored {
			ok = w.Code == 200 && strings.Count(got, `"`+field+": is not supported, and was ignored") == 1
		} else if field != "" {
			ok = w.Code == 400 && strings.Contains(got, `"`+field+": ")
		}
		if !ok {
			t.Errorf("%s: %d %s; want %q", c.body, w.Code, got, c.field)
		}
	}
}

func TestEveryAPIWarnsOfTruncation(t *testing.T) {
	s, long := start(t, embeddingModel(t)), `["w4", "`+strings.Repeat("w5 ", 100)+`"]`
	for path, c := range map[string]struct{ body, says string }{
		"/predict":           {long, `"warnings":["`},
		"/v1/embeddings":     {`{"input": ` + long + `}`, `input[1]: `},
		"/v2/models/m/infer": {`{"inputs": [{"name": "text", "datatype": "BYTES", "shape": [2], "data": ` + long + `}]}`, `inputs[1]: `},
	} {
		if got := send(s, path, c.body).Body.String(); !strings.Contains(got, c.says) || !strings.Contains(got, "has 102 tokens, and is truncated") {
			t.Errorf("%s: %s", path, got)
		}
	}
	if got := send(s, "/v1/embeddings", `{"input": "w4"}`).Body.String(); strings.Contains(got, "warnings") {
		t.Error(got)
	}
}
