package tokenizer

import (
	"errors"
	"fmt"
	"strings"

	"github.com/ardanlabs/jinja"
)

// ErrNoChatTemplate means that the model has no chat template. Use plain text, or supply a template
// with NewChat.
var ErrNoChatTemplate = errors.New("the model has no chat template; choose an instruction-tuned model")

// Message is one turn of a conversation.
type Message struct {
	Role    string `json:"role"` // "system", "user" or "assistant"
	Content string `json:"content"`
}

// Chat formats conversations with a Jinja chat template. It is safe for concurrent use.
//
// A template that asks for today's date gets 26 July 2024, Llama 3's own default, so that the same
// conversation always has the same tokens. Runaway loops, recursion and variables are errors. That
// is not a sandbox: a single expression can still ask for too much memory.
type Chat struct {
	tokenizer *Tokenizer
	template  *jinja.Template
}

// Chat compiles the model's own template: chat_template.jinja, or else that of tokenizer_config.json.
func (t *Tokenizer) Chat() (*Chat, error) { return t.NewChat(t.config.template) }

// NewChat compiles a chat template.
func (t *Tokenizer) NewChat(source string) (chat *Chat, err error) {
	if source == "" {
		return nil, ErrNoChatTemplate
	}
	defer templateError(&err)
	// Jinja normalizes line endings and drops the last one.
	if source, err = instrument(strings.TrimSuffix(strings.ReplaceAll(source, "\r\n", "\n"), "\n")); err != nil {
		return nil, err
	}
	template, err := jinja.Compile(source)
	if err != nil {
		return nil, err
	}
	return &Chat{t, template}, nil
}

// templateError names the template in an error, and turns a panic of the library into one.
func templateError(err *error) {
	if r := recover(); r != nil {
		*err = fmt.Errorf("%v", r)
	}
	if *err != nil {
		*err = fmt.Errorf("chat template: %w", *err)
	}
}

// Render returns the text of a conversation. With generationPrompt it ends with the header of the
// assistant's next answer.
func (c *Chat) Render(messages []Message, generationPrompt bool) (text string, err error) {
	defer templateError(&err)
	if len(messages) == 0 {
		return "", errors.New("the conversation has no messages")
	}
	list := make([]jinja.Value, len(messages))
	for i, m := range messages {
		list[i] = jinja.NewDict()
		list[i].AsDict().Set("role", jinja.NewString(m.Role))
		list[i].AsDict().Set("content", jinja.NewString(m.Content))
	}
	var limits budget
	values := map[string]jinja.Value{
		spendName: jinja.NewCallable(spendName, limits.spend), "range": jinja.NewCallable("range", limits.numbers),
		"messages": jinja.NewList(list), "add_generation_prompt": jinja.NewBool(generationPrompt),
		"tools": jinja.None(), "documents": jinja.None(), "strftime_now": jinja.NewCallable("strftime_now", fixedDate),
	}
	special := c.tokenizer.Special()
	for name, id := range map[string]int32{"bos_token": special.BOS, "eos_token": special.EOS, "pad_token": special.Pad, "unk_token": special.Unknown} {
		if token, ok := c.tokenizer.Token(id); ok {
			values[name] = jinja.NewString(token)
		}
	}
	for name, token := range c.tokenizer.config.names {
		if token != "" {
			values[name] = jinja.NewString(token)
		}
	}
	return c.template.RenderValues(values)
}

func fixedDate(args []jinja.Value, _ map[string]jinja.Value) (jinja.Value, error) {
	if len(args) != 1 || !args[0].IsString() {
		return jinja.Undefined(), errors.New("strftime_now takes one format")
	}
	date := strings.NewReplacer("%%", "%", "%Y", "2024", "%y", "24", "%m", "07", "%B", "July", "%b", "Jul",
		"%d", "26", "%-d", "26", "%A", "Friday", "%a", "Fri", "%H", "00", "%M", "00", "%S", "00")
	return jinja.NewString(date.Replace(args[0].AsString())), nil
}
