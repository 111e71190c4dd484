package language

import (
	"bytes"
	"encoding/json"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/tokenizer"
)

// The same random conversation is written as messages, as ShareGPT and with content parts.
func TestFormsOfOneConversationAgree(t *testing.T) {
	type object = map[string]any
	r := rand.New(rand.NewPCG(3, 4))
	texts := []string{"", "a", " \"b\"\n", "null", "[]", `{"a": 1}`, "é🙂<"}
	for range 200 {
		var want []tokenizer.Message
		var messages, parts, shared []object
		for range 1 + r.IntN(5) {
			role := [][2]string{{"user", "human"}, {"assistant", "gpt"}, {"system", "system"}, {"tool", "observation"}}[r.IntN(4)]
			text := texts[r.IntN(len(texts))]
			want = append(want, tokenizer.Message{Role: role[0], Content: text})
			messages = append(messages, object{"role": role[0], "content": text, "tool_calls": nil})
			parts = append(parts, object{"role": role[0], "content": []object{{"type": "text", "text": text}}})
			shared = append(shared, object{"from": role[1], "value": text, "weight": nil})
		}
		inString, _ := json.Marshal(messages)
		for _, record := range []object{{"messages": messages}, {"messages": parts}, {"messages": string(inString)}, {"conversations": shared, "tools": "[]"}} {
			text, _ := json.Marshal(record)
			if e, err := (fieldKeys{}).Parse(text); err != nil || !slices.Equal(e.Messages, want) || e.Unread != nil || e.Tools != "" {
				t.Fatalf("%s: %+v, %v", text, e, err)
			}
		}
	}
}

// FuzzParse also encodes what it reads, with a template that writes all of it.
func FuzzParse(f *testing.F) {
	files, _ := filepath.Glob("../../testdata/chats/*.jsonl")
	for _, name := range files {
		content, err := os.ReadFile(name)
		if err != nil {
			f.Fatal(err)
		}
		for line := range bytes.Lines(content) {
			f.Add(line)
		}
	}
	tok, err := tokenizer.Load(os.DirFS("../../testdata/letters"))
	if err != nil {
		f.Fatal(err)
	}
	chat, err := tok.NewChat(`{{ tools|tojson }}{% for m in messages %}{{ m.role }}{{ m.tool_calls }}{{ m.content }}${% endfor %}{{ 'assistant' if add_generation_prompt }}`)
	if err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, record []byte) {
		x, err := (fieldKeys{}).Parse(record)
		if err != nil || x.Messages == nil {
			return
		}
		e, err := exampleEncoder{Tokenizer: tok, Chat: chat, Length: 512}.With(x.Tools, x.Arguments)
		if err != nil {
			return
		}
		records, _, err := e.Records(x.Messages)
		for _, c := range records {
			if err == nil && (len(c.IDs) != len(c.Answer) || len(c.IDs) > e.Length+1 || !c.Answer[len(c.IDs)-1]) {
				t.Errorf("%s: %+v", record, c)
			}
		}
	})
}
