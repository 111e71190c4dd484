package tokenizer

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// This file finds the assistant's answers in a rendered conversation.
//
// An answer is found if the text starts with that answer's generation prompt, followed by the answer itself. Rendering
// the whole prompt for every answer would take quadratic time, so a long conversation is rendered in excerpts. An
// excerpt consists of the messages before the first answer and the most recent messages. Within an excerpt, the prompts
// of two consecutive answers show how the template changes the end of the prompt. The same change is then applied to
// the whole previous prompt.
//
// This is correct if the template only changes text back to the previous question, which holds for published templates.
// A change that was missed would affect all later prompts. The result is therefore compared with a full rendering
// whenever the number of messages has doubled, and again at the end. If they differ, every prompt is rendered in full.

// shortChat is the number of messages up to which every prompt is rendered in full. Rendering excerpts would not be
// faster for such short conversations.
const shortChat = 12

// errNeedsHistory is returned if a chat template renders an excerpt of a conversation differently from the same
// messages within the whole conversation. The caller then renders every prompt in full.
var errNeedsHistory = errors.New("the chat template depends on the whole history")

// findAnswers returns the positions of the assistant's answers in a rendered conversation, without marking them for
// training. It skips answers that it cannot locate. That is harmless, because these answers are only context, so their
// token boundaries need not match a prompt.
func (c *Chat) findAnswers(text string, messages []Message) []answerSpan {
	// Ignore the error: only answers that are marked for training can cause one.
	answers, _ := c.locateAnswers(text, messages, false)
	return answers
}

// locateAnswers returns the positions of the assistant's answers in the rendered text of the given messages. If the
// boolean argument is true, each answer that does not set NoLoss is marked for training, and it is an error if such an
// answer cannot be found.
func (c *Chat) locateAnswers(text string, messages []Message, learn bool) ([]answerSpan, error) {
	answers, err := (&locator{chat: c, text: text, messages: messages, whole: shortChat}).all(learn)
	if errors.Is(err, errNeedsHistory) {
		return (&locator{chat: c, text: text, messages: messages, whole: len(messages)}).all(learn)
	}
	return answers, err
}

// locator finds the answers in a rendered conversation. It updates the generation prompt incrementally from one answer
// to the next.
type locator struct {
	chat     *Chat
	text     string
	messages []Message
	// whole is the highest message index for which the prompt is always rendered from the full conversation rather than
	// from an excerpt.
	whole int

	first    int    // index of the first answer
	current  int    // index of the latest answer that could be rendered, or 0
	verified int    // index of the latest answer whose prompt was rendered in full
	prompt   []byte // the generation prompt of the current answer
	turn     string // the text of the current answer, including its end token
	common   int    // the length of the common prefix of the current prompt and the rendered conversation
}

func (l *locator) all(learn bool) (answers []answerSpan, _ error) {
	for i, m := range l.messages {
		// An assistant message that opens the conversation is a greeting, not an answer.
		if i == 0 || m.Role != "assistant" {
			continue
		}
		l.first = cmp.Or(l.first, i)

		err := l.advance(i)
		span := Span{len(l.prompt), len(l.prompt) + len(l.turn)}
		overlaps := len(answers) > 0 && span.Start < answers[len(answers)-1].End
		if err == nil && (l.common < span.Start || !strings.HasPrefix(l.text[span.Start:], l.turn) || overlaps) {
			err = errPromptDiffers
		}

		switch loss := learn && !m.NoLoss; {
		case err == nil:
			answers = append(answers, answerSpan{span, loss})
		case errors.Is(err, errNeedsHistory):
			return nil, err
		case loss:
			return nil, cmp.Or(l.verify(), fmt.Errorf("message %d: %w", i+1, err))
		}
	}
	return answers, l.verify()
}

// advance makes message i the current answer, and updates l.prompt and l.turn for it.
func (l *locator) advance(i int) error {
	if i <= l.whole || l.current == 0 {
		a, err := l.chat.lastAnswer(l.messages[:i+1])
		if err != nil {
			return err
		}
		l.edit(0, a.prompt)
		l.current, l.verified, l.turn = i, i, a.turn[:a.end]
		return nil
	}

	excerpt := slices.Concat(l.messages[:l.first], l.messages[l.excerptStart(i):i+1])
	a, err := l.chat.lastAnswer(excerpt)
	if err != nil { // The excerpt itself may have caused the error, so report it only if the whole conversation fails too.
		_, err := l.chat.lastAnswer(l.messages[:i+1])
		return cmp.Or(err, errNeedsHistory)
	}

	// Render the prompt of the previous answer from the same excerpt, and compare it with the new answer's prompt. The
	// difference shows how the template changes the end of the prompt. Apply that change to the full prompt.
	before, err := l.chat.Render(excerpt[:len(excerpt)-1-(i-l.current)], true)
	kept := commonPrefix(before, a.prompt)
	if err != nil || !bytes.HasSuffix(l.prompt, []byte(before[kept:])) {
		return errNeedsHistory
	}
	l.edit(len(l.prompt)-len(before[kept:]), a.prompt[kept:])
	l.current, l.turn = i, a.turn[:a.end]

	// Check against a full rendering only when the message index has doubled, which keeps the total cost linear.
	if i >= 2*l.verified {
		return l.verify()
	}
	return nil
}

// excerptStart chooses the messages that are rendered, instead of the whole conversation, to find the prompt of message
// i. It returns the index of the first message of that excerpt.
//
// The excerpt starts at an assistant message before the current answer. If the user asks a new question after the
// current answer, the excerpt also reaches back past the previous question, because templates then drop the reasoning
// between the two questions.
func (l *locator) excerptStart(i int) int {
	start := l.current
	if slices.ContainsFunc(l.messages[start:i], func(m Message) bool { return m.Role == "user" }) {
		start = l.lastBefore(start, "user")
	}
	return l.lastBefore(start, "assistant")
}

// lastBefore returns the index of the last message with the given role before message i. The result is never less than
// the index of the first answer.
func (l *locator) lastBefore(i int, role string) int {
	for i--; i > l.first; i-- {
		if l.messages[i].Role == role {
			return i
		}
	}
	return l.first
}

// edit truncates the current generation prompt to the given number of bytes, and appends the given text.
func (l *locator) edit(keep int, end string) {
	l.prompt = append(l.prompt[:keep], end...)
	if l.common >= keep {
		l.common = keep + commonPrefix(l.text[keep:], end)
	}
}

// verify renders the current answer with the whole conversation before it. It returns errNeedsHistory if the result
// differs from what was derived from excerpts.
func (l *locator) verify() error {
	if l.verified == l.current {
		return nil
	}
	l.verified = l.current

	a, err := l.chat.lastAnswer(l.messages[:l.current+1])
	if err != nil || a.prompt != string(l.prompt) || a.turn[:a.end] != l.turn {
		return errNeedsHistory
	}
	return nil
}

// commonPrefix returns the length in bytes of the longest common prefix of a and b.
func commonPrefix(a, b string) (n int) {
	for n < min(len(a), len(b)) && a[n] == b[n] {
		n++
	}
	return n
}
