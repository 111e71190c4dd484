package tokenizer

import (
	"errors"
	"fmt"
	"slices"
)

// Conversation is a conversation encoded for training.
type Conversation struct {
	IDs []int32
	// Answer is true for each token that is part of an assistant's answer, including the token that ends the answer.
	Answer []bool
}

// answerSpan is the position of an answer in a rendered conversation. It extends from the end of the answer's
// generation prompt through the token that ends the answer.
type answerSpan struct {
	Span
	loss bool
}

// EncodePrompt returns the token ids from which the model generates its next answer. Special tokens come only from the
// template and not from the post-processor, so the start token is never duplicated.
func (c *Chat) EncodePrompt(messages []Message) ([]int32, error) {
	text, err := c.renderChecked(messages, true)
	if err != nil {
		return nil, err
	}
	return c.encode(text, c.findAnswers(text, messages)).IDs, nil
}

// EncodeLastAnswer encodes a conversation for training on its last message only, which must be an answer. The ids
// before that answer are the ones that [Chat.EncodePrompt] returns for the earlier messages.
//
// Unlike [Chat.EncodeConversation], it works with templates that rewrite earlier turns, such as Qwen3's, which drops
// their reasoning. It also works if the rendered conversation does not start with the generation prompt.
func (c *Chat) EncodeLastAnswer(messages []Message) (Conversation, error) {
	last := len(messages) - 1
	if last < 1 || messages[last].Role != "assistant" {
		return Conversation{}, errNoAnswer
	}
	if _, err := c.renderChecked(messages[:last], true); err != nil {
		return Conversation{}, err
	}
	if messages[last].ToolCalls != "" {
		if _, err := c.renderChecked(messages, false); err != nil {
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

// EncodeConversation encodes a conversation for training on its answers. The ids before each answer are exactly the
// ones that [Chat.EncodePrompt] returns for the preceding messages, so no token spans the start of an answer. Apart
// from that, the ids equal those of the whole text, as in transformers.
//
// The cost is normally linear in the length of the conversation. It is quadratic if the template rewrites turns long
// before the last question, or if the turns contain no added token that is matched before normalization.
func (c *Chat) EncodeConversation(messages []Message) (Conversation, error) {
	text, err := c.renderChecked(messages, false)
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

// encode tokenizes text in parts, which are split at the start and the end of each answer.
//
// Each part is tokenized together with the text before it, because some tokenizers add a space at the start of a new
// text. To keep the cost linear, this context only reaches back to a recent added token. The text before such a token
// cannot affect later tokens.
func (c *Chat) encode(text string, answers []answerSpan) Conversation {
	var out Conversation
	// The context is the preceding text that is tokenized together with the next part. It is text[start:done].
	var start, done int
	var context []token // the tokens of the context
	sameID := func(a, b token) bool { return a.id == b.id }

	extend := func(end int, answer bool) {
		all := c.tokenizer.tokenize(text[start:end])
		part := all[min(len(context), len(all)):]
		// If the context's tokens have changed, a token spans the boundary between the context and the new part.
		// Tokenize the part by itself in that case.
		if !slices.EqualFunc(all[:len(all)-len(part)], context, sameID) {
			part = c.tokenizer.tokenize(text[done:end])
		}
		for _, t := range part {
			out.IDs = append(out.IDs, t.id)
			out.Answer = append(out.Answer, answer)
		}

		skipped := c.tokenizer.restartOffset(text[start:end])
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
