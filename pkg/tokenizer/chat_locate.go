package tokenizer

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// An answer is located in a text if the text begins with its generation prompt, followed by the answer. Rendering each
// prompt would take quadratic time. So a long conversation is rendered in excerpts: the messages before the first
// answer, and the latest ones. The prompts of two successive answers in one excerpt show how the template edits the end
// of a prompt, and the same edit is applied to the whole previous prompt.
//
// That is right if the template looks back no further than to the previous question, as published ones do. A missed
// edit stays in all later prompts, so they are compared with whole renderings: whenever the number of messages has
// doubled, and at the end. After a difference, every prompt is rendered whole.

// shortChat is the number of messages up to which excerpts save nothing.
const shortChat = 12

// errNeedsHistory means that a template writes an excerpt differently from the whole conversation.
var errNeedsHistory = errors.New("the chat template depends on the whole history")

// findAnswers returns the answers that can be located in text, without a loss. No ids need to match
// for the others, which are not trained on in this form.
func (c *Chat) findAnswers(text string, messages []Message) []answerSpan {
	answers, _ := c.locateAnswers(text, messages, false) // only an answer with a loss causes an error
	return answers
}

// locateAnswers returns the answers in text. With learn, those that are not marked NoLoss get a loss, and must be found.
func (c *Chat) locateAnswers(text string, messages []Message, learn bool) ([]answerSpan, error) {
	answers, err := (&locator{chat: c, text: text, messages: messages, whole: shortChat}).all(learn)
	if errors.Is(err, errNeedsHistory) {
		return (&locator{chat: c, text: text, messages: messages, whole: len(messages)}).all(learn)
	}
	return answers, err
}

// locator follows the generation prompt from one answer to the next.
type locator struct {
	chat     *Chat
	text     string
	messages []Message
	whole    int // the last message whose prompt is always rendered whole

	first    int    // the first answer
	current  int    // the last answer that the template could write, or 0
	verified int    // the last answer that was rendered whole
	prompt   []byte // of current
	turn     string // of current, through its end token
	common   int    // the bytes with which both prompt and text begin
}

func (l *locator) all(learn bool) (answers []answerSpan, _ error) {
	for i, m := range l.messages {
		if i == 0 || m.Role != "assistant" { // a greeting that opens the conversation answers nothing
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

// advance makes message i the current answer.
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
	if err != nil { // it counts only if the whole conversation has it too
		_, err := l.chat.lastAnswer(l.messages[:i+1])
		return cmp.Or(err, errNeedsHistory)
	}

	before, err := l.chat.Render(excerpt[:len(excerpt)-1-(i-l.current)], true)
	kept := commonPrefix(before, a.prompt)
	if err != nil || !bytes.HasSuffix(l.prompt, []byte(before[kept:])) {
		return errNeedsHistory
	}
	l.edit(len(l.prompt)-len(before[kept:]), a.prompt[kept:])
	l.current, l.turn = i, a.turn[:a.end]

	if i >= 2*l.verified {
		return l.verify()
	}
	return nil
}

// excerptStart returns the answer with which the excerpt for message i begins. It precedes the current answer, and,
// if a new question follows that, also the previous question: templates then drop the reasoning between the two.
func (l *locator) excerptStart(i int) int {
	start := l.current
	if slices.ContainsFunc(l.messages[start:i], func(m Message) bool { return m.Role == "user" }) {
		start = l.lastBefore(start, "user")
	}
	return l.lastBefore(start, "assistant")
}

// lastBefore returns the last message of a role before message i, but none before the first answer.
func (l *locator) lastBefore(i int, role string) int {
	for i--; i > l.first; i-- {
		if l.messages[i].Role == role {
			return i
		}
	}
	return l.first
}

// edit replaces what follows the first bytes of the prompt.
func (l *locator) edit(keep int, end string) {
	l.prompt = append(l.prompt[:keep], end...)
	if l.common >= keep {
		l.common = keep + commonPrefix(l.text[keep:], end)
	}
}

// verify returns errNeedsHistory unless the current answer is the same when it is rendered whole.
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

// commonPrefix returns the number of bytes with which two texts begin alike.
func commonPrefix(a, b string) (n int) {
	for n < min(len(a), len(b)) && a[n] == b[n] {
		n++
	}
	return n
}
