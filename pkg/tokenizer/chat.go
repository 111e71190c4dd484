package tokenizer

import (
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/ardanlabs/jinja"

	"github.com/lockstep-ml/lockstep/pkg/tokenizer/internal/template"
)

// ErrNoChatTemplate means that the model has no chat template. Use plain text, or supply a template
// with NewChat.
var ErrNoChatTemplate = errors.New("the model has no chat template; choose an instruction-tuned model")

// ErrTemplateLimit means that a chat template needs too much time or memory. Use another one.
var ErrTemplateLimit = template.ErrLimit

// Message is one turn of a conversation.
type Message struct {
	Role    string `json:"role"` // "system", "user", "assistant", or "tool" for the result of a call
	Content string `json:"content"`
	// Reasoning is what the assistant thought before its answer.
	Reasoning string `json:"reasoning_content,omitempty"`
	// ToolCalls is a list of the assistant's calls, as in OpenAI's API or as {"name": …, "arguments": …}.
	// Arguments are an object, or a string that holds one.
	ToolCalls JSON `json:"tool_calls,omitempty"`
	// ToolCallID and Name tell which call of which tool a result belongs to. Few templates need them.
	ToolCallID string `json:"tool_call_id,omitempty"`
	Name       string `json:"name,omitempty"`
	// NoLoss marks an answer that is only context in training.
	NoLoss bool `json:"-"`
}

// Chat formats conversations with a Jinja chat template. It is safe for concurrent use.
//
// A template that asks for today's date gets 26 July 2024, Llama 3's own default, so that the same
// conversation always has the same tokens. Its steps, memory, recursion and output are bounded, in
// proportion to the conversation: see ErrTemplateLimit.
type Chat struct {
	tokenizer *Tokenizer
	template  *template.Template
	name      string // for errors
	source    string

	tools, arguments JSON

	*habits
}

// habits of a template are found when they are first needed, by rendering short conversations.
type habits struct {
	callStyle func() callStyle
	endTokens func() []int32
}

// Source returns the text of the template.
func (c *Chat) Source() string { return c.source }

// Legacy returns a Chat for a model that release 0.4 or an earlier one has trained. Unlike Jinja, these print nothing
// for a null, ignore map('upper'), regard case in dictsort, and let a tag trim white space beyond the tags next to it.
func (c *Chat) Legacy() *Chat {
	legacy, compiled := *c, *c.template
	legacy.template, compiled.Legacy = &compiled, true
	return &legacy
}

// Chat compiles the model's own template: chat_template.jinja, or else that of tokenizer_config.json.
func (t *Tokenizer) Chat() (*Chat, error) {
	return t.newChat("chat template in "+t.config.templateIn, t.config.template)
}

// NewChat compiles a chat template.
func (t *Tokenizer) NewChat(source string) (chat *Chat, err error) {
	return t.newChat("chat template", source)
}

func (t *Tokenizer) newChat(name, source string) (chat *Chat, err error) {
	if source == "" {
		return nil, ErrNoChatTemplate
	}
	defer templateError(name, &err)
	// Jinja normalizes line endings and drops the last one.
	compiled, err := template.Compile(strings.TrimSuffix(strings.ReplaceAll(source, "\r\n", "\n"), "\n"))
	if err != nil {
		return nil, err
	}
	chat = &Chat{tokenizer: t, template: compiled, name: name, source: source}
	chat.habits = &habits{sync.OnceValue(chat.findCallStyle), sync.OnceValue(chat.findEndTokens)}
	return chat, nil
}

// templateError names the template in an error, and turns a panic of the library into one.
func templateError(name string, err *error) {
	if r := recover(); r != nil {
		*err = fmt.Errorf("%v", r)
	}
	if *err != nil {
		*err = fmt.Errorf("%s: %w", name, *err)
	}
}

// Render returns the text of a conversation. With generationPrompt it ends with the header of the
// assistant's next answer.
func (c *Chat) Render(messages []Message, generationPrompt bool) (text string, err error) {
	defer templateError(c.name, &err)
	if len(messages) == 0 {
		return "", errors.New("the conversation has no messages")
	}
	list := make([]jinja.Value, len(messages))
	for i, m := range messages {
		if list[i], err = c.messageValue(m); err != nil {
			return "", fmt.Errorf("message %d: %w", i+1, err)
		}
	}
	values := map[string]jinja.Value{
		"messages": jinja.NewList(list), "add_generation_prompt": jinja.NewBool(generationPrompt),
		"documents": jinja.None(), "strftime_now": jinja.NewCallable("strftime_now", fixedDate),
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
	if err := c.addSettings(values); err != nil {
		return "", err
	}
	if c.inlinesTools() {
		inlineTools(values)
	}
	return c.template.Render(values, len(messages))
}

func fixedDate(args []jinja.Value, _ map[string]jinja.Value) (jinja.Value, error) {
	if len(args) != 1 || !args[0].IsString() {
		return jinja.Undefined(), errors.New("strftime_now takes one format")
	}
	date := strings.NewReplacer("%%", "%", "%Y", "2024", "%y", "24", "%m", "07", "%B", "July", "%b", "Jul",
		"%d", "26", "%-d", "26", "%A", "Friday", "%a", "Fri", "%H", "00", "%M", "00", "%S", "00")
	return jinja.NewString(date.Replace(args[0].AsString())), nil
}
