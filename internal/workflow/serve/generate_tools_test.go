package serve

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
)

func TestToolCallsAreKeptOutOfTheContent(t *testing.T) {
	const call = "<tool_call>\n{\"name\": \"lamp\", \"arguments\": {\"on\": true}}\n</tool_call>"
	for answer, want := range map[string]struct {
		content string
		calls   int
	}{"a < b <tool \n": {"a < b <tool \n", 0}, "Yes. \n" + call + "\n" + call: {"Yes.", 2}, call: {"", 1}, "a " + call[:30]: {"a " + call[:30], 0}} {
		for size := 1; size < 20; size++ {
			g, content := &generation{chat: true, tools: &callFilter{}}, ""
			for piece := range slices.Chunk([]byte(answer), size) {
				content += g.tools.add(string(piece))
			}
			rest, calls := g.tools.finish(false)
			if content+rest != want.content || len(calls) != want.calls {
				t.Fatalf("%q in pieces of %d: %q and %v", answer, size, content+rest, calls)
			}
			g.calls = calls
			choice, err := json.Marshal(g.choice(want.content, "tool_calls"))
			must(t, err)
			if strings.Count(string(choice), `{"function":{"arguments":"{\"on\": true}","name":"lamp"},"id":"`) != want.calls ||
				strings.Contains(string(choice), `"content":null`) != (want.content == "") {
				t.Fatalf("%q: %s", answer, choice)
			}
		}
	}
}

func TestToolsAndTheirResultsReachThePrompt(t *testing.T) {
	dir := chatModel(t)
	must(t, os.WriteFile(filepath.Join(dir, "chat_template.jinja"), []byte(`{{ mood }}{% for t in tools or [] %}{{ t.function.name }}{% endfor %}`+
		`{% for m in messages %}{% if m.role == "user" %}{{ m.name }}{% endif %}{{ m.content }}{% for c in m.tool_calls or [] %}{{ c.function.name }}{{ c.function.arguments.x }}{% endfor %}${% endfor %}`), 0o666))
	s := start(t, dir)
	const tools, user = `"tools": [{"type": "function", "function": {"name": "lamp"}}], `, `{"role": "user", "content": "a"}`
	const call = `, {"role": "assistant", "content": null, "tool_calls": [{"id": "1", "type": "function", "function": {"name": "lamp", "arguments": "{\"x\": \"on\"}"}}]}`
	for request, want := range map[string]string{
		tools + `"messages": [` + user:                                                                                     "lampa$",
		tools + `"tool_choice": "none", "messages": [` + user:                                                              "a$",
		`"messages": [{"role": "user", "name": "anna", "content": "a"}`:                                                    "annaa$",
		`"chat_template_kwargs": {"mood": "x"}, "messages": [` + user:                                                      "xa$",
		tools + `"messages": [` + user + call + `, {"role": "tool", "tool_call_id": "1", "name": "lamp", "content": "ok"}`: "lampa$lampon$ok$",
	} {
		got := decoded[struct{ Usage map[string]int }](t, send(s, "/v1/chat/completions", `{"max_tokens": 1, `+request+`]}`)).Usage["prompt_tokens"]
		if got != len(want) {
			t.Errorf("%s: %d tokens, want those of %q", request, got, want)
		}
	}
}

func TestALongContextTakesMoreMessages(t *testing.T) {
	body := `{"max_tokens": 1, "messages": [` + strings.Repeat(`{"role": "user", "content": "a"}, `, 1024) + `{"role": "user", "content": "a"}]}`
	for context, want := range map[int]string{2048: "has 1025 messages", 4096: `"prompt_tokens":1025`} {
		dir := chatModel(t)
		hubtest.Edit(t, dir, "config.json", map[string]any{"max_position_embeddings": context})
		hubtest.Write(t, dir, "chat_template.jinja", `{% for m in messages %}{{ m.content }}{% endfor %}`)
		if got := send(start(t, dir), "/v1/chat/completions", body).Body.String(); !strings.Contains(got, want) {
			t.Errorf("a context of %d tokens: %s", context, got)
		}
	}
}
