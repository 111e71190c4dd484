package corpus

import (
	"slices"
	"strings"
	"unicode"

	"github.com/lockstep-ml/lockstep/internal/offload"
	"github.com/lockstep-ml/lockstep/pkg/tokenizer"
)

// Markup recognizes and encodes chats that are in the model's template already, as scripts for TRL and Unsloth write
// them: a whole chat as a text, or its beginning as a prompt. The zero value recognizes none.
type Markup struct {
	encoder Encoder
	header  string  // between a user's message and its answer
	tail    string  // after the last message of a prompt
	start   []int32 // the start token, if the template writes it
	ends    []int32
}

// Markup returns what the template writes around messages.
func (e Encoder) Markup() (m Markup) {
	if e.Chat == nil {
		return m
	}
	const question, answer = "\ue000", "\ue001"
	messages := []tokenizer.Message{{Role: "user", Content: question}, {Role: "assistant", Content: answer}, {Role: "user", Content: "a"}}
	prompt, _ := e.Chat.Render(messages[:1], true) // an error leaves no text
	chat, _ := e.Chat.Render(messages, false)      // only the last answer would have a thinking block
	_, tail, prompts := strings.Cut(prompt, question)
	_, chat, _ = strings.Cut(chat, question)
	header, _, answers := strings.Cut(chat, answer)
	ids := e.Tokenizer.Encode(header, tokenizer.Options{NoSpecialTokens: true}).IDs
	if !prompts || !answers || !slices.ContainsFunc(ids, e.Tokenizer.IsSpecial) && !strings.ContainsAny(header, "<[") { // prose could have it
		return m
	}
	m = Markup{encoder: e, header: strings.TrimSpace(header), tail: strings.TrimLeftFunc(tail, unicode.IsSpace), ends: e.EndTokens()}
	if ids := m.tokens(prompt); len(ids) > 0 && ids[0] == e.Tokenizer.Special().BOS {
		m.start = ids[:1]
	}
	return m
}

// Has reports whether an example is formatted.
func (m Markup) Has(x Example) bool {
	if m.header == "" || x.Messages == nil {
		return m.header != "" && strings.Contains(x.Text, m.header)
	}
	return len(x.Messages) > 0 && x.Messages[0].Role == "user" && strings.Contains(x.Messages[0].Content, m.header) && x.Tools == "" &&
		(len(x.Messages) == 1 || len(x.Messages) == 2 && isLearned(x.Messages[1]) && x.Messages[1].ToolCalls == "")
}

// tokens begins a text as the template does, whether or not the tokenizer adds a start token.
func (m Markup) tokens(text string) []int32 {
	ids := m.encoder.Tokenizer.Encode(text, tokenizer.Options{NoSpecialTokens: true}).IDs
	if m.start == nil || len(ids) > 0 && ids[0] == m.start[0] {
		return ids
	}
	return slices.Concat(m.start, ids)
}

func (m Markup) isEnded(ids []int32) bool {
	return len(ids) > 0 && slices.Contains(m.ends, ids[len(ids)-1])
}

// ended appends the token that ends an answer, unless any end token is there.
func (m Markup) ended(ids []int32) []int32 {
	if m.isEnded(ids) {
		return ids
	}
	return append(ids, m.encoder.AnswerEnd())
}

func trimEnd(text string) string { return strings.TrimRightFunc(text, unicode.IsSpace) }

// Prompt returns the tokens before the last answer of a formatted example, which may lack it.
func (m Markup) Prompt(x Example) []int32 {
	switch {
	case x.Messages != nil:
		return m.tokens(x.Messages[0].Content)
	case m.isEnded(m.tokens(trimEnd(x.Text))):
		return m.tokens(x.Text[:strings.LastIndex(x.Text, m.header)] + m.tail)
	}
	return m.tokens(x.Text)
}

// Records encodes a formatted example. A text is a document, with a loss on every token.
func (m Markup) Records(x Example) (records []tokenizer.Conversation, err error) {
	if x.Messages == nil {
		d := m.encoder.NewDocument(nil, func(c tokenizer.Conversation) error {
			records = append(records, c)
			return nil
		})
		d.ids = m.ended(m.tokens(trimEnd(x.Text)))
		err = d.flush(2)
		return records, err
	}
	if len(x.Messages) == 1 {
		return nil, errNoAnswer
	}
	c := answered(m.Prompt(x), m.ended(offload.Continuation(m.encoder.Tokenizer, trimEnd(x.Messages[1].Content))))
	if len(c.IDs) > m.encoder.Length+1 {
		return nil, ErrTooLong
	}
	return []tokenizer.Conversation{c}, nil
}
