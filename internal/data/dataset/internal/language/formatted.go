package language

import (
	"slices"
	"strings"
	"unicode"

	"github.com/lockstep-ml/lockstep/internal/data/offload"
	"github.com/lockstep-ml/lockstep/internal/tokenizer"
)

// Has reports whether x is a formatted chat, which means that the chat template has already been applied to it. Under
// the newest data.rules, a list of messages never counts as formatted: markup in its user message is taken as a
// quotation.
func (m chatMarkup) Has(x example) bool {
	return !(x.listed && x.rules.MessagesMayQuoteMarkup()) && m.occursIn(x)
}

// Revise sets x.Revised if the example x is a list of messages that quotes the chat template's markup. The meaning of
// such an example has changed, because older versions of data.rules mistake it for a chat to which the template has
// already been applied.
func (m chatMarkup) Revise(x *example) {
	if x.listed && m.occursIn(*x) {
		x.revise(x.rules.MessagesMayQuoteMarkup(), "a message that quotes the chat template's markup is mistaken for an already formatted chat, and gets no role headers")
	}
}

// MayQuoteMarkup reports whether the example could quote the markup of a chat template. It is a cheap check that lets
// the caller avoid building a chatMarkup. It relies on template tags containing "<" or "[".
func (e example) MayQuoteMarkup() bool {
	return e.listed && len(e.Messages) > 0 && len(e.Messages) <= 2 && strings.ContainsAny(e.Messages[0].Content, "<[")
}

// MayBeFormatted reports whether a chat template could have been applied to the example. Like MayQuoteMarkup, it is a
// cheap check.
func (e example) MayBeFormatted() bool {
	return !e.listed && strings.ContainsAny(beginning(e), "<[")
}

// occursIn reports whether x contains the template's answer header, which is the markup between a user message and its
// answer. It searches the text of a document, or the prompt of a conversation that has a single user message.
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

// split divides a formatted prompt and completion at the end of the answer header, which is the markup that introduces
// the answer. The header may lie partly or wholly in the completion. If the prompt ends with a closed turn and the
// header is missing, split adds the header.
func (m chatMarkup) split(x example) (prompt, answer string) {
	prompt = x.Messages[0].Content
	if len(x.Messages) > 1 {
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

// lastAnswer splits a formatted chat around its last answer header, which is the markup that introduces an answer. It
// returns the text before the header and the text after it. If there is no header, the first result is the whole text.
func (m chatMarkup) lastAnswer(text string) (before, answer string) {
	all := m.header.FindAllStringIndex(text, -1)
	if all == nil {
		return text, ""
	}
	return text[:all[len(all)-1][0]], text[all[len(all)-1][1]:]
}

// withoutNextPrompt removes a trailing generation prompt from text. A generation prompt is the markup that opens an
// answer, with no answer after it.
func (m chatMarkup) withoutNextPrompt(text string) string {
	_, block := m.lastAnswer(m.tail)
	if before, answer := m.lastAnswer(text); answer == "" || trimEnd(answer) == trimEnd(block) {
		return before
	}
	return text
}

// cutEnds removes trailing end tokens, such as <|im_end|>, from text, along with the white space between them. The
// second result is the ID of the leftmost token that it removed, or -1 if there was none.
func (m chatMarkup) cutEnds(text string) (_ string, end int32) {
	for _, id := range m.suffix {
		token, _ := m.encoder.Tokenizer.Token(id)
		if rest, ok := strings.CutSuffix(trimEnd(text), token); ok && token != "" {
			text, end = m.cutEnds(rest)
			if end < 0 {
				end = id
			}
			return text, end
		}
	}
	return text, -1
}

// WithoutEnds returns a copy of a conversation in which trailing end tokens are removed from the answers. The template
// adds its own end token, which would otherwise appear twice.
func (m chatMarkup) WithoutEnds(x example) example {
	x.Messages = slices.Clone(x.Messages)
	for i, message := range x.Messages {
		if message.Role == "assistant" {
			x.Messages[i].Content, _ = m.cutEnds(message.Content)
		}
	}
	return x
}

// tokens tokenizes text. It prepends the start token if the chat template writes one and the text lacks it, regardless
// of whether the tokenizer would add a start token.
func (m chatMarkup) tokens(text string) []int32 {
	ids := m.encoder.Tokenizer.Encode(text, tokenizer.Options{NoSpecialTokens: true}).IDs
	if m.start == nil || len(ids) > 0 && ids[0] == m.start[0] {
		return ids
	}
	return slices.Concat(m.start, ids)
}

// ended tokenizes text with the given function, and makes the result end with exactly one end token. If the text
// already ends with end tokens, the first of them is kept, provided that it stops generation. Otherwise the result gets
// the token that ends answers in training.
func (m chatMarkup) ended(text string, encode func(string) []int32) []int32 {
	text, end := m.cutEnds(trimEnd(text))
	if !slices.Contains(m.ends, end) {
		end = m.encoder.AnswerEnd()
	}
	return append(encode(text), end)
}

func trimEnd(text string) string { return strings.TrimRightFunc(text, unicode.IsSpace) }

// Prompt returns the tokens that precede the last answer of an already formatted chat. The answer itself may be
// missing.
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

// Records encodes a chat to which the template has already been applied. A chat that is given as a single text is
// treated as a document, so all of its tokens contribute to the loss.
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
