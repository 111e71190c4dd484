package tokenizer

import (
	"errors"
	"fmt"
	"slices"
)

// Conversation is a conversation encoded for training.
type Conversation struct {
	IDs    []int32
	Answer []bool // for each token, whether it is part of an assistant's answer or the token that ends one
}

// answerSpan is where an answer lies in a text: from the end of its generation prompt through its end token.
type answerSpan struct {
	Span
	loss bool
}

// EncodePrompt returns the ids from which the model generates its next answer. Only the template
// adds special tokens, so the start token is never doubled.
func (c *Chat) EncodePrompt(messages []Message) ([]int32, error) {
	text, err := c.renderWhole(messages, true)
	if err != nil {
		return nil, err
	}
	return c.encode(text, c.findAnswers(text, messages)).IDs, nil
}

// EncodeLastAnswer encodes a conversation for training on its last message, which must be an answer.
// It follows the ids that EncodePrompt returns for the other messages. Unlike EncodeConversation, it
// works with templates that rewrite earlier turns, as Qwen3's drops their reasoning, and with those
// whose conversations do not begin with their generation prompt.
func (c *Chat) EncodeLastAnswer(messages []Message) (Conversation, error) {
	last := len(messages) - 1
	if last < 1 || messages[last].Role != "assistant" {
		return Conversation{}, errNoAnswer
	}
	if _, err := c.renderWhole(messages[:last], true); err != nil {
		return Conversation{}, err
	}
	if messages[last].ToolCalls != "" {
		if _, err := c.renderWhole(messages, false); err != nil {
			return Conversation{}, err
		}
	}
	a, err := c.lastAnswer(messages)
	if err != nil {
		return Conversation{}, fmt.Errorf("message %d: %w", last+1, err)
	}
	return c.encode(a.prompt+a.turn, append(c.findAnswers(a.prompt, messages[:last]), a.span(true))), nil
}

var errNoAnswer = errors.New(`the conversation has no answer to learn: add a message with the role "assistant" after the prompt`)

// EncodeConversation encodes a conversation for training on its answers. The ids before each answer
// are exactly those that EncodePrompt returns for the messages before it: no token spans the start
// of an answer. Otherwise the ids are those of the whole text, as in transformers.
//
// The cost is linear in the length of the conversation, unless the template rewrites turns far before the last question,
// or the turns have no added token that is matched before normalization. Then it is quadratic.
func (c *Chat) EncodeConversation(messages []Message) (Conversation, error) {
	text, err := c.renderWhole(messages, false)
	if err != nil {
		return Conversation{}, err
	}
	answers, err := c.locateAnswers(text, messages, true)
	if err != nil {
		return Conversation{}, err
	}
	if !slices.ContainsFunc(answers, func(a answerSpan) bool { return a.loss }) {
		return Conversation{}, errNoAnswer
	}
	return c.encode(text, answers), nil
}

func (a answer) span(loss bool) answerSpan {
	return answerSpan{Span{len(a.prompt), len(a.prompt) + a.end}, loss}
}

// encode tokenizes text in parts that end where answers start and end. A part is tokenized in context, because some
// tokenizers put a space before a new text. That context begins at a recent added token: what precedes it changes no later token.
func (c *Chat) encode(text string, answers []answerSpan) Conversation {
	var out Conversation
	var start, done int // of the context
	var context []token // of text[start:done]
	sameID := func(a, b token) bool { return a.id == b.id }

	extend := func(end int, answer bool) {
		all := c.tokenizer.tokenize(text[start:end])
		part := all[min(len(context), len(all)):]
		if !slices.EqualFunc(all[:len(all)-len(part)], context, sameID) { // a token spans the boundary
			part = c.tokenizer.tokenize(text[done:end])
		}
		for _, t := range part {
			out.IDs = append(out.IDs, t.id)
			out.Answer = append(out.Answer, answer)
		}

		skipped := c.tokenizer.settled(text[start:end])
		context = slices.DeleteFunc(all, func(t token) bool { return t.span.Start < skipped })
		start, done = start+skipped, end
	}

	for _, a := range answers {
		extend(a.Start, false)
		extend(a.End, a.loss)
	}
	extend(len(text), false)
	return out
}
