package model

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/tokenizer"
)

// Message is one turn of a conversation.
type Message = tokenizer.Message

// JSON is the text of a JSON value, such as the list of tools in [ChatOptions].
type JSON = tokenizer.JSON

// ErrNoChat means that the model has no chat template. Use [Model.Complete] with raw text instead.
var ErrNoChat = errors.New("has no chat template, so it takes no system message or conversation")

// ChatOptions holds optional inputs of the chat template, besides the messages.
type ChatOptions struct {
	// Tools lists the functions that the model may call, as in OpenAI's API.
	Tools JSON
	// TemplateArguments is a JSON object of template variables, such as {"enable_thinking": false}. It defaults to the
	// arguments that were used in training.
	TemplateArguments JSON
}

// Chats reports whether the model expects its prompts to be formatted with a chat template. That is the case if it was
// trained on conversations, or if it was published with a template and has not been trained since.
func (m *Model) Chats() bool { return m.parts.Data != nil && m.parts.Data.Fit.Chat }

// Chat starts generating the answer to a conversation, which it formats with the chat template that was used in
// training. If nearly all training conversations had the same system message, that message is the default.
func (m *Model) Chat(messages []Message, c Choice) (*Continuation, error) {
	return m.ChatWith(messages, ChatOptions{}, c)
}

// ChatWith is like [Model.Chat], but also passes tools and arguments to the chat template. Use [ParseToolCalls] to
// extract tool calls from the answer. ChatWith returns tokenizer.ErrToolsDropped if the template would omit the tools,
// their calls or their results.
func (m *Model) ChatWith(messages []Message, o ChatOptions, c Choice) (*Continuation, error) {
	p, err := m.prompter()
	if err != nil {
		return nil, err
	}
	if p == nil || !p.HasTemplate() {
		return nil, fmt.Errorf("%s %w", m.parts.Name, ErrNoChat)
	}
	// Reject a huge conversation before rendering it, because a template can take time quadratic in the number of
	// messages. Each message takes at least two tokens, so such a conversation could not fit anyway.
	if limit := max(1024, m.contextLength()/2); len(messages) > limit {
		return nil, fmt.Errorf("the conversation has %d messages, but %s reads at most %d; shorten it", len(messages), m.parts.Name, limit)
	}
	texts := []string{string(o.Tools), string(o.TemplateArguments)}
	for _, message := range messages {
		texts = append(texts, message.Content, message.Name, string(message.ToolCalls))
	}
	if err := m.checkRoughly(p.Tokenizer(), texts...); err != nil {
		return nil, err
	}
	if p, err = p.With(o.Tools, o.TemplateArguments); err != nil {
		return nil, fmt.Errorf("%s: %w", m.parts.Name, err)
	}
	prompt, err := p.Conversation(messages)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", m.parts.Name, err)
	}
	return m.decodeAfter(prompt, c, p.Tokenizer().NewStream(true), p)
}

func (m *Model) completePretrained(text string, c Choice) (*Continuation, error) {
	p, err := m.prompter()
	if err != nil {
		return nil, err
	}
	if err := m.checkRoughly(p.Tokenizer(), text); err != nil {
		return nil, err
	}
	prompt, stream := p.Text(text), p.Tokenizer().NewStream(true)
	// Feed the prompt to the text decoder first. It may drop the space before its first token, which must not happen to
	// the generated text.
	for _, id := range prompt {
		stream.Next(id)
	}
	return m.decodeAfter(prompt, c, stream, p)
}

// prompter returns the model's prompt encoder, or nil if the model is not a pretrained language model.
func (m *Model) prompter() (*dataset.Prompter, error) {
	data, ok := m.parts.Job.Data.Options.(*dataset.Language)
	if !ok {
		return nil, nil
	}
	p, err := data.Prompter(m.parts.Data)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", m.parts.Name, err)
	}
	return p, nil
}

// checkRoughly rejects a prompt that is far too long, without tokenizing all of it. That matters because tokenizing a
// text takes about 70 times its size in memory.
//
// It counts tokens chunk by chunk, and stops once the count exceeds a generous limit. The margin allows for extra
// tokens at chunk boundaries, and for text that the template drops.
func (m *Model) checkRoughly(t *tokenizer.Tokenizer, texts ...string) error {
	const piece = 16 << 10
	tokens, limit := 0, m.contextLength()
	for _, text := range texts {
		for ; text != ""; text = text[min(piece, len(text)):] {
			tokens += len(t.Encode(text[:min(piece, len(text))], tokenizer.Options{NoSpecialTokens: true}).IDs)
			if tokens > 2*limit+piece/4 {
				return fmt.Errorf("the prompt has over %d tokens, but %s reads at most %d; shorten it", 2*limit, m.parts.Name, limit)
			}
		}
	}
	return nil
}

// decodeAfter starts generating the tokens that follow a prompt, using a KV cache. Generation stops at any of the
// Prompter's end tokens. The given stream converts the generated tokens to text.
func (m *Model) decodeAfter(prompt []int32, c Choice, stream *tokenizer.Stream, p *dataset.Prompter) (*Continuation, error) {
	length, ends := m.contextLength(), p.EndTokens()
	if len(prompt) > length {
		return nil, fmt.Errorf("the prompt has %d tokens, but %s reads at most %d; shorten it", len(prompt), m.parts.Name, length)
	}
	if err := m.parts.Data.Fit.TokenizerOf(dataset.LanguageInput).CheckEmbeddings(prompt); err != nil {
		return nil, fmt.Errorf("the prompt %w", err)
	}
	limit := min(cmp.Or(c.MaxTokens, DefaultMaxTokens), length-len(prompt)+1)
	decode, err := m.newDecoder(c.from(0), prompt, limit)
	if err != nil {
		return nil, err
	}
	next := func(ctx context.Context) (text string, end bool, err error) {
		token, err := decode(ctx)
		if err != nil || slices.Contains(ends, token) {
			return "", err == nil, err
		}
		return nextText(p.Tokenizer(), stream, token), false, nil
	}
	return &Continuation{name: m.parts.Name, source: &tokenSource{next: next, flush: stream.Flush}, limit: limit, prompt: len(prompt)}, nil
}
