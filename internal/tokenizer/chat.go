package tokenizer

import (
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/ardanlabs/jinja"

	"github.com/lockstep-ml/lockstep/internal/tokenizer/internal/template"
)

// ErrNoChatTemplate is returned if the model has no chat template. The caller can use plain text instead, or supply a
// template with [Tokenizer.NewChat].
var ErrNoChatTemplate = errors.New("the model has no chat template; choose an instruction-tuned model")

// ErrTemplateLimit is returned if rendering a chat template would take too much time or memory. The caller must use a
// different template.
var ErrTemplateLimit = template.ErrLimit

// Message is one turn of a conversation.
type Message struct {
	Role    string `json:"role"` // Role is "system", "user", "assistant", or "tool" for the result of a tool call.
	Content string `json:"content"`
	// Reasoning is the assistant's chain of thought before its answer.
	Reasoning string `json:"reasoning_content,omitempty"`
	// ToolCalls is a JSON list of the assistant's tool calls. Each call has either the format of OpenAI's API or the
	// form {"name": …, "arguments": …}. The arguments are a JSON object, or a string that contains one.
	ToolCalls JSON `json:"tool_calls,omitempty"`
	// ToolCallID and Name identify the call and the tool that produced a tool result. Few templates use them.
	ToolCallID string `json:"tool_call_id,omitempty"`
	Name       string `json:"name,omitempty"`
	// NoLoss excludes an assistant message from the training loss, so that it only serves as context.
	NoLoss bool `json:"-"`
}

// Chat formats conversations with a Jinja chat template. It is safe for concurrent use.
//
// A template that asks for the current date always gets 26 July 2024, which is Llama 3's own default. The same
// conversation therefore always has the same tokens.
//
// Rendering is limited in its number of steps, memory, recursion depth and output size. All limits except the recursion
// depth grow with the size of the conversation. Exceeding a limit returns [ErrTemplateLimit].
type Chat struct {
	tokenizer *Tokenizer
	template  *template.Template
	name      string // identifies the template in error messages
	source    string

	tools, arguments JSON

	*templateTraits
}

// templateTraits holds properties of a chat template that are discovered by rendering short test conversations. Each
// property is computed when it is first needed.
type templateTraits struct {
	callStyle func() callStyle
	endTokens func() []int32
}

// Source returns the text of the template.
func (c *Chat) Source() string { return c.source }

// Legacy returns a Chat that renders templates as lockstep 0.4 and earlier did, for models that were trained with those
// releases. That rendering differs from Jinja in four ways: it prints nothing for a null, it ignores map('upper'), its
// dictsort is case-sensitive, and a tag can trim whitespace beyond its neighboring tags.
func (c *Chat) Legacy() *Chat {
	legacy, compiled := *c, *c.template
	legacy.template, compiled.Legacy = &compiled, true
	return &legacy
}

// Chat compiles the model's own chat template. It uses chat_template.jinja if that exists, and otherwise the template
// in tokenizer_config.json.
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
	// Like Jinja, normalize the line endings and drop a trailing newline.
	compiled, err := template.Compile(strings.TrimSuffix(strings.ReplaceAll(source, "\r\n", "\n"), "\n"))
	if err != nil {
		return nil, err
	}
	chat = &Chat{tokenizer: t, template: compiled, name: name, source: source}
	chat.templateTraits = &templateTraits{sync.OnceValue(chat.findCallStyle), sync.OnceValue(chat.findEndTokens)}
	return chat, nil
}

// templateError prefixes *err with the name of the template. It must be deferred, because it also converts a panic in
// the Jinja library into an error.
func templateError(name string, err *error) {
	if r := recover(); r != nil {
		*err = fmt.Errorf("%v", r)
	}
	if *err != nil {
		*err = fmt.Errorf("%s: %w", name, *err)
	}
}

// Render formats a conversation as text. If generationPrompt is true, the text ends with the header of the assistant's
// next answer.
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
		return jinja.Undefined(), errors.New("the template calls strftime_now with the wrong arguments; it takes one format string")
	}
	date := strings.NewReplacer("%%", "%", "%Y", "2024", "%y", "24", "%m", "07", "%B", "July", "%b", "Jul",
		"%d", "26", "%-d", "26", "%A", "Friday", "%a", "Fri", "%H", "00", "%M", "00", "%S", "00")
	return jinja.NewString(date.Replace(args[0].AsString())), nil
}
