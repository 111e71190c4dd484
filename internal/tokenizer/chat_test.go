package tokenizer

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

// squeeze removes whitespace, which templates trim and some tokenizers add after a special token.
func squeeze(s string) string { return strings.Join(strings.Fields(s), "") }

// checkConversation checks that each answer follows the ids of its generation prompt, and that the
// mask covers exactly its content and end token.
func checkConversation(t *testing.T, chat *Chat, messages []Message) Conversation {
	t.Helper()
	c, err := chat.EncodeConversation(messages)
	check(t, err)
	unchecked := slices.Clone(c.Answer)
	for i, m := range messages {
		if m.Role != "assistant" {
			continue
		}
		prompt, err := chat.EncodePrompt(messages[:i])
		check(t, err)
		start, end := len(prompt), len(prompt)
		for ; end < len(c.IDs) && c.Answer[end]; end++ {
			unchecked[end] = false
		}
		if !slices.Equal(c.IDs[:start], prompt) || end == start || c.IDs[end-1] != chat.tokenizer.Special().EOS {
			t.Fatalf("%v: prompt %v, conversation %v", messages, prompt, c)
		}
		if got := chat.tokenizer.Decode(c.IDs[start:end-1], false); squeeze(got) != squeeze(m.Content) {
			t.Errorf("the answer is %q, want %q", got, m.Content)
		}
	}
	if slices.Contains(unchecked, true) {
		t.Errorf("%v: the mask %v covers more than the answers", messages, c.Answer)
	}
	return c
}

func TestAnswersFollowTheirPrompts(t *testing.T) {
	g := readGolden(t)
	for _, name := range []string{"qwen2", "llama3", "llama2"} {
		tok := tiny(t, name, g.Tiny[name].Config)
		chat, err := tok.Chat()
		check(t, err)
		for _, answer := range []string{"", "\n\nmerges with the header", " x ", "</s> and <|im_end|>, quoted", "<"} {
			c := checkConversation(t, chat, []Message{{Role: "user", Content: "a"}, {Role: "assistant", Content: answer}, {Role: "user", Content: answer}, {Role: "assistant", Content: answer}, {Role: "user", Content: "b"}})
			if bos := tok.Special().BOS; slices.Contains(c.IDs[1:], bos) || name != "qwen2" && c.IDs[0] != bos {
				t.Errorf("%s: the start token is doubled or missing: %v", name, c.IDs)
			}
		}
	}
}

func TestOnlyTheLastAnswerIsMasked(t *testing.T) {
	chat, err := tiny(t, "llama2", readGolden(t).Tiny["llama2"].Config).Chat()
	check(t, err)
	messages := []Message{{Role: "user", Content: "a"}, {Role: "assistant", Content: "b"}, {Role: "user", Content: "c"}, {Role: "assistant", Content: "d"}}
	want := checkConversation(t, chat, messages)
	prompt, err := chat.EncodePrompt(messages[:3])
	check(t, err)
	clear(want.Answer[:len(prompt)])
	if got, err := chat.EncodeLastAnswer(messages); err != nil || !slices.Equal(got.IDs, want.IDs) || !slices.Equal(got.Answer, want.Answer) {
		t.Errorf("got %v, %v, want %v", got, err, want)
	}
	if _, err := chat.EncodeLastAnswer(messages[:3]); err == nil {
		t.Error("a question was taken for an answer")
	}
}

func TestChatErrors(t *testing.T) {
	tok := tiny(t, "qwen2", nil)
	if _, err := tok.Chat(); !errors.Is(err, ErrNoChatTemplate) {
		t.Error(err)
	}
	for template, want := range map[string]string{
		"{% for %}": "chat template",
		"{{ raise_exception('roles must alternate') }}":                               "roles must alternate",
		"{% for m in messages %}{{ m.content }}{% endfor %}":                          "could not learn to stop",
		"{{ messages|length }}{% for m in messages %}{{ m.content }}</s>{% endfor %}": "differently in training",
	} {
		chat, err := tok.NewChat(template)
		if err == nil {
			_, err = chat.EncodeConversation([]Message{{Role: "user", Content: "a"}, {Role: "assistant", Content: "b"}})
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", template, err)
		}
	}
}

func TestRunawayTemplateIsNamed(t *testing.T) {
	const runaway = "{{ messages[0].content * 1000000000000 }}"
	for file, content := range map[string]string{templateFile: runaway, configFile: `{"chat_template": "` + runaway + `"}`} {
		tok, err := Load(fstest.MapFS{File: {Data: gunzip(t, "tiny/qwen2")}, file: {Data: []byte(content)}})
		check(t, err)
		chat, err := tok.Chat()
		check(t, err)
		if _, err := chat.Render([]Message{{Role: "user", Content: "a"}}, true); !errors.Is(err, ErrTemplateLimit) || !strings.Contains(err.Error(), file) {
			t.Errorf("%s: %v", file, err)
		}
	}
}

func TestConfigFiles(t *testing.T) {
	folder := fstest.MapFS{
		File: {Data: gunzip(t, "tiny/qwen2")},
		configFile: {Data: []byte(`{"bos_token": null, "eos_token": {"content": "<|im_end|>"}, "model_max_length": 1e30, "add_bos_token": true,
			"chat_template": [{"name": "tool_use", "template": "no"}, {"name": "default", "template": "{{ bos_token }}{{ eos_token }}"}]}`)},
		generationFile: {Data: []byte(`{"eos_token_id": [2, 7]}`)},
		specialFile:    {Data: []byte(`{"pad_token": "</s>"}`)},
	}
	for _, want := range []string{"<|im_end|>", "26 Jul 2024"} {
		tok, err := Load(folder)
		check(t, err)
		chat, err := tok.Chat()
		check(t, err)
		text, err := chat.Render([]Message{{Role: "user", Content: "a"}}, false)
		check(t, err)
		mask, _ := tok.ID("<mask>")
		if text != want || tok.MaxLength() != 0 || tok.Special() != (Special{BOS: -1, EOS: 4, Pad: 2, Unknown: 0, Mask: mask}) {
			t.Errorf("%q, %d, %+v", text, tok.MaxLength(), tok.Special())
		}
		if ends := tok.EndTokens(); !slices.Equal(ends, []int32{2, 7, 4}) {
			t.Errorf("the end tokens are %v", ends)
		}
		folder[templateFile] = &fstest.MapFile{Data: []byte("{{ strftime_now('%d %b %Y') }}\n")}
	}
	if n := tiny(t, "bert", []byte(`{"model_max_length": 512}`)).MaxLength(); n != 512 {
		t.Errorf("MaxLength is %d", n)
	}
}
