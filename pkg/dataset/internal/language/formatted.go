package language

import (
	"slices"
	"strings"
	"unicode"

	"github.com/lockstep-ml/lockstep/internal/input/offload"
	"github.com/lockstep-ml/lockstep/pkg/tokenizer"
)

// Has reports whether an example is formatted. A list of messages is not: its question only quotes the markup.
func (m chatMarkup) Has(x example) bool {
	return !(x.listed && x.rules.MessagesMayQuoteMarkup()) && m.occursIn(x)
}

// Revise notes in a list of messages that earlier rules take it for a formatted chat, if they do.
func (m chatMarkup) Revise(x *example) {
	if x.listed && m.occursIn(*x) {
		x.revise(x.rules.MessagesMayQuoteMarkup(), "a message that quotes the template's markup is read as a formatted chat, without its own headers")
	}
}

// MayQuoteMarkup reports whether a chatMarkup is worth making to revise the example. The tags of templates have brackets.
func (e example) MayQuoteMarkup() bool {
	return e.listed && len(e.Messages) > 0 && len(e.Messages) <= 2 && strings.ContainsAny(e.Messages[0].Content, "<[")
}

// occursIn reports whether a text, or the only question of a conversation, has the header of an answer.
func (m chatMarkup) occursIn(x example) bool {
	if m.header == nil || x.Messages == nil {
		return m.header != nil && m.header.MatchString(x.Text)
	}
	if len(x.Messages) == 0 || x.Messages[0].Role != "user" || x.Tools != "" ||
		len(x.Messages) > 2 || len(x.Messages) == 2 && (!isLearned(x.Messages[1]) || x.Messages[1].ToolCalls != "") {
		return false
	}
	prompt, _ := m.split(x)
	return m.header.MatchString(prompt)
}

// split returns a prompt up to the end of the answer's header, and the answer. That header may stand in the completion, or be missing.
func (m chatMarkup) split(x example) (prompt, answer string) {
	if prompt = x.Messages[0].Content; len(x.Messages) > 1 {
		answer = x.Messages[1].Content
	}
	whole := prompt + answer
	for _, at := range m.header.FindAllStringIndex(whole, -1) {
		if at[0] <= len(prompt) && len(prompt) < len(trimEnd(whole[:at[1]])) {
			return whole[:at[1]], whole[at[1]:]
		}
	}
	if turns, closed := strings.CutSuffix(trimEnd(prompt), m.closer); closed && m.closer != "" && strings.HasPrefix(prompt, "<") {
		return turns + m.tail, answer
	}
	return prompt, answer
}

// lastAnswer cuts the last header out of a text. Without one, all of the text is before.
func (m chatMarkup) lastAnswer(text string) (before, answer string) {
	all := m.header.FindAllStringIndex(text, -1)
	if all == nil {
		return text, ""
	}
	return text[:all[len(all)-1][0]], text[all[len(all)-1][1]:]
}

// withoutNextPrompt removes the generation prompt from the end of a text.
func (m chatMarkup) withoutNextPrompt(text string) string {
	_, block := m.lastAnswer(m.tail)
	if before, answer := m.lastAnswer(text); answer == "" || trimEnd(answer) == trimEnd(block) {
		return before
	}
	return text
}

// cutEnds removes the end tokens and the white space between them from the end of a text. end is the first of them, or -1.
func (m chatMarkup) cutEnds(text string) (_ string, end int32) {
	for _, id := range m.suffix {
		token, _ := m.encoder.Tokenizer.Token(id)
		if rest, ok := strings.CutSuffix(trimEnd(text), token); ok && token != "" {
			if text, end = m.cutEnds(rest); end < 0 {
				end = id
			}
			return text, end
		}
	}
	return text, -1
}

// WithoutEnds returns a conversation without the end tokens behind its answers, which the template would repeat.
func (m chatMarkup) WithoutEnds(x example) example {
	x.Messages = slices.Clone(x.Messages)
	for i, message := range x.Messages {
		if message.Role == "assistant" {
			x.Messages[i].Content, _ = m.cutEnds(message.Content)
		}
	}
	return x
}

// tokens begins a text as the template does, whether or not the tokenizer adds a start token.
func (m chatMarkup) tokens(text string) []int32 {
	ids := m.encoder.Tokenizer.Encode(text, tokenizer.Options{NoSpecialTokens: true}).IDs
	if m.start == nil || len(ids) > 0 && ids[0] == m.start[0] {
		return ids
	}
	return slices.Concat(m.start, ids)
}

// ended encodes a text with exactly one end token: its own first one if that stops generation, and else that of answers.
func (m chatMarkup) ended(text string, encode func(string) []int32) []int32 {
	text, end := m.cutEnds(trimEnd(text))
	if !slices.Contains(m.ends, end) {
		end = m.encoder.AnswerEnd()
	}
	return append(encode(text), end)
}

func trimEnd(text string) string { return strings.TrimRightFunc(text, unicode.IsSpace) }

// Prompt returns the tokens before the last answer of a formatted example, which may lack it.
func (m chatMarkup) Prompt(x example) []int32 {
	if x.Messages != nil {
		prompt, _ := m.split(x)
		return m.tokens(prompt)
	}
	text := m.withoutNextPrompt(x.Text)
	before, answer := m.lastAnswer(text)
	_, end := m.cutEnds(text)
	if followsAnswer := text != x.Text && answer != "" && !strings.Contains(answer, m.closer); end >= 0 && text == x.Text || followsAnswer {
		return m.tokens(before + m.tail)
	}
	return m.tokens(x.Text)
}

// Records encodes a formatted example. A text is a document, with a loss on every token.
func (m chatMarkup) Records(x example) (records []tokenizer.Conversation, cut truncation, err error) {
	if x.Messages == nil {
		d := m.encoder.NewDocument(nil, func(c tokenizer.Conversation) error {
			records = append(records, c)
			return nil
		})
		d.ids = m.ended(m.withoutNextPrompt(x.Text), m.tokens)
		err = d.flush(2)
		return records, cut, err
	}
	if len(x.Messages) == 1 {
		return nil, cut, errNoAnswer
	}
	prompt, answer := m.split(x)
	c := answered(m.tokens(prompt), m.ended(answer, func(text string) []int32 { return offload.Continuation(m.encoder.Tokenizer, text) }))
	if len(c.IDs) > m.encoder.Length+1 {
		return nil, truncation{Lost: countLearned(c.Answer), Needed: len(c.IDs) - 1}, errTooLong
	}
	return []tokenizer.Conversation{c}, cut, nil
}
