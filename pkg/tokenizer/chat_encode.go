package tokenizer

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Conversation is a conversation encoded for training.
type Conversation struct {
	IDs    []int32
	Answer []bool // for each token, whether it is part of an assistant's answer or the token that ends one
}

// EncodePrompt returns the ids from which the model generates its next answer. Only the template
// adds special tokens, so the start token is never doubled.
func (c *Chat) EncodePrompt(messages []Message) ([]int32, error) {
	text, err := c.Render(messages, true)
	if err != nil {
		return nil, err
	}
	return c.encode(text, c.findAnswers(text, messages)).IDs, nil
}

// findAnswers returns the answers that can be located in text. No ids need to match for the others,
// which are not trained on in this form.
func (c *Chat) findAnswers(text string, messages []Message) (answers []Span) {
	for i := range messages {
		if found, err := c.addAnswer(answers, text, messages, i); err == nil {
			answers = found
		}
	}
	return answers
}

// EncodeLastAnswer encodes a conversation for training on its last message, which must be an answer.
// Unlike EncodeConversation, it works with templates that rewrite earlier turns, as Qwen3's drops
// their reasoning.
func (c *Chat) EncodeLastAnswer(messages []Message) (Conversation, error) {
	last := len(messages) - 1
	if last < 1 || messages[last].Role != "assistant" {
		return Conversation{}, errNoAnswer
	}
	text, err := c.Render(messages, false)
	if err != nil {
		return Conversation{}, err
	}
	answers, err := c.addAnswer(c.findAnswers(text, messages[:last]), text, messages, last)
	if err != nil {
		return Conversation{}, fmt.Errorf("message %d: %w", last+1, err)
	}
	out := c.encode(text, answers)
	earlier := len(answers) - 1
	clear(out.Answer[:len(c.encode(text[:answers[earlier].Start], answers[:earlier]).IDs)])
	return out, nil
}

var errNoAnswer = errors.New(`the conversation has no answer to learn: add a message with the role "assistant" after the prompt`)

// EncodeConversation encodes a conversation for training on its answers. The ids before each answer
// are exactly those that EncodePrompt returns for the messages before it: no token spans the start
// of an answer. Otherwise the ids are those of the whole text, as in transformers.
//
// The conversation is rendered and tokenized up to each answer, so the cost is its length times the
// number of answers.
func (c *Chat) EncodeConversation(messages []Message) (Conversation, error) {
	text, err := c.Render(messages, false)
	if err != nil {
		return Conversation{}, err
	}
	var answers []Span
	for i := range messages {
		if answers, err = c.addAnswer(answers, text, messages, i); err != nil {
			return Conversation{}, fmt.Errorf("message %d: %w", i+1, err)
		}
	}
	if len(answers) == 0 {
		return Conversation{}, errNoAnswer
	}
	return c.encode(text, answers), nil
}

// addAnswer appends where messages[i] lies in text, if it is an answer: from the end of its
// generation prompt through the first special token after its content. A greeting that opens the
// conversation answers nothing.
func (c *Chat) addAnswer(answers []Span, text string, messages []Message, i int) ([]Span, error) {
	if i == 0 || messages[i].Role != "assistant" {
		return answers, nil
	}
	prompt, err := c.Render(messages[:i], true)
	if err != nil {
		return nil, err
	}
	closed, err := c.Render(messages[:i+1], false)
	if err != nil {
		return nil, err
	}
	limit := 0
	for limit < min(len(text), len(closed)) && text[limit] == closed[limit] {
		limit++
	}
	turn, ok := strings.CutPrefix(text[:limit], prompt)
	if !ok || len(answers) > 0 && len(prompt) < answers[len(answers)-1].End {
		return nil, errors.New("the chat template writes the prompt of this answer differently in training and in generation; use another template")
	}
	content, contentEnd := strings.TrimSpace(messages[i].Content), 0
	if at := strings.Index(turn, content); at >= 0 {
		contentEnd = at + len(content)
	}
	eos := c.tokenizer.Special().EOS
	for _, t := range c.tokenizer.tokenize(turn) {
		if t.span.End > contentEnd && (t.id == eos || c.tokenizer.IsSpecial(t.id)) {
			return append(answers, Span{len(prompt), len(prompt) + t.span.End}), nil
		}
	}
	return nil, errors.New("the chat template does not end this answer with a special token, so the model could not learn to stop; use another template")
}

// encode tokenizes text in parts that end where answers start and end.
func (c *Chat) encode(text string, answers []Span) Conversation {
	ids := func(s string) []int32 { return c.tokenizer.Encode(s, Options{NoSpecialTokens: true}).IDs }
	var out Conversation
	var done int
	var before []int32 // ids(text[:done])
	extend := func(end int, answer bool) {
		// A part is tokenized in context, because some tokenizers put a space before a new text.
		all := ids(text[:end])
		part := all[min(len(before), len(all)):]
		if !slices.Equal(all[:len(all)-len(part)], before) { // a token spans the boundary
			part = ids(text[done:end])
		}
		out.IDs, out.Answer = append(out.IDs, part...), append(out.Answer, slices.Repeat([]bool{answer}, len(part))...)
		done, before = end, all
	}
	for _, a := range answers {
		extend(a.Start, false)
		extend(a.End, true)
	}
	extend(len(text), false)
	return out
}
