package language

import (
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/domain/reasoning"
	"github.com/lockstep-ml/lockstep/internal/tokenizer"
)

// truncation describes what was dropped from a conversation to fit the maximum length. It is the zero value if the
// whole conversation fits.
type truncation struct {
	// Lost is the number of answer tokens that were dropped.
	Lost int
	// Needed is the smallest maximum length at which nothing would be dropped. If each answer has its own record,
	// Needed is an estimate that may be larger than necessary.
	Needed int
}

// answerEnds returns, for each answer in c, the index just past the answer's last token.
func answerEnds(c tokenizer.Conversation) (ends []int) {
	for i, answer := range c.Answer {
		if answer && (i+1 == len(c.IDs) || !c.Answer[i+1]) {
			ends = append(ends, i+1)
		}
	}
	return ends
}

// countLearned returns the number of true entries in a loss mask, which is the number of tokens that are trained on.
func countLearned(mask []bool) (n int) {
	for _, loss := range mask {
		if loss {
			n++
		}
	}
	return n
}

type encodeFunc func([]tokenizer.Message) (tokenizer.Conversation, error)

// fit encodes a conversation up to the end of its last answer, and truncates it to the maximum length.
//
// It drops later turns first. If even the first answer does not fit, it removes the middle of the longest messages
// before that answer. An answer itself is never truncated, because the model would not learn where the answer ends.
func (e exampleEncoder) fit(messages []tokenizer.Message, encode encodeFunc) (c tokenizer.Conversation, cut truncation, err error) {
	messages = slices.Clone(messages)
	for round, previous := 0, 0; ; round++ {
		if c, err = encode(messages); err != nil {
			return c, truncation{}, withRemedy(err)
		}
		ends := answerEnds(c)
		if len(ends) == 0 {
			return c, cut, errTooLong
		}
		if needed := ends[len(ends)-1] - 1; round == 0 && needed > e.Length {
			cut = truncation{Lost: countLearned(c.Answer), Needed: needed}
		}

		// Keep all the answers that end within Length+1 tokens.
		if fit, _ := slices.BinarySearch(ends, e.Length+2); fit > 0 {
			end := ends[fit-1]
			cut.Lost = countLearned(c.Answer[end:])
			return tokenizer.Conversation{IDs: c.IDs[:end], Answer: c.Answer[:end]}, cut, nil
		}
		// Not even the first answer fits. Give up if shortening the prompt no longer helps, or cannot help enough.
		if round > 0 && ends[0] >= previous || round == 1 && e.neverFits(messages, encode) {
			return c, cut, errTooLong
		}
		previous = ends[0]
		e.shorten(messages, ends[0]-e.Length-1)
	}
}

// beforeAnswer returns the messages before the first answer.
func beforeAnswer(messages []tokenizer.Message) []tokenizer.Message {
	if i := slices.IndexFunc(messages[1:], isLearned); i >= 0 {
		return messages[:i+1]
	}
	return messages
}

// shorten tries to remove the given number of tokens from the longest message before the first answer, but leaves at
// least minPrompt tokens. It cuts out the middle, because instructions and questions are usually at the beginning or
// the end.
func (e exampleEncoder) shorten(messages []tokenizer.Message, excess int) {
	var longest *string
	var spans []tokenizer.Span
	for i, m := range beforeAnswer(messages) {
		if s := e.spans(m.Content); len(s) > len(spans) {
			longest, spans = &messages[i].Content, s
		}
	}
	// Remove a few extra tokens, because several tokens may share a character, and new tokens may form where the two
	// halves meet.
	const margin = 4
	if keep := max(len(spans)-excess-margin, minPrompt); keep < len(spans) {
		*longest = withoutMiddle(*longest, spans, keep)
	}
}

// neverFits reports whether truncating the prompt is hopeless. It cuts every long message before the first answer even
// further than shorten would, and tests whether that answer still exceeds the maximum length. This check saves the
// caller from shortening each message of a long history in turn.
func (e exampleEncoder) neverFits(messages []tokenizer.Message, encode encodeFunc) bool {
	const keep = minPrompt * 3 / 4
	messages = slices.Clone(messages)
	for i, m := range beforeAnswer(messages) {
		if spans := e.spans(m.Content); len(spans) > minPrompt {
			messages[i].Content = withoutMiddle(m.Content, spans, keep)
		}
	}
	c, err := encode(messages)
	ends := answerEnds(c)
	return err == nil && len(ends) > 0 && ends[0] > e.Length+1
}

func (e exampleEncoder) spans(text string) []tokenizer.Span {
	return e.Tokenizer.Encode(text, tokenizer.Options{NoSpecialTokens: true}).Spans
}

// withoutMiddle cuts the middle out of a text so that the given number of tokens remain, half from the beginning and
// half from the end. The argument spans holds the positions of the text's tokens.
func withoutMiddle(text string, spans []tokenizer.Span, keep int) string {
	return text[:spans[keep/2].Start] + text[spans[len(spans)-(keep+1)/2].Start:]
}

// cutFrom updates the truncation statistics when the answer messages[i] and all later answers are dropped. It is used
// for conversations in which each answer has its own record. c is the encoded record of messages[i].
//
// Encoding all of the later records would take quadratic time, so cutFrom encodes only the last record. It estimates
// the sizes of the others from the token counts of the messages: a record contains all earlier turns, but only the
// reasoning since the latest user message.
func (e exampleEncoder) cutFrom(cut truncation, c tokenizer.Conversation, messages []tokenizer.Message, i int) truncation {
	const markup = 8 // This is an upper bound on the number of markup tokens around a thinking block.

	cut.Lost += countLearned(c.Answer)
	for !isLearned(messages[len(messages)-1]) {
		messages = messages[:len(messages)-1]
	}
	if i+1 == len(messages) {
		return cut
	}
	// Ignore the error. A failed call returns no tokens, and the error is reported once the length is large enough for
	// this answer.
	last, _ := e.Chat.EncodeLastAnswer(messages)
	lastEnds := answerEnds(last)
	if len(lastEnds) == 0 {
		return cut
	}
	cut.Lost += countLearned(last.Answer)

	end := reasoning.MarksIn(e.Chat.Source()).End
	// thoughts counts the reasoning tokens since the latest user message. longest is the size of the largest record so
	// far, minus the number of visible (non-reasoning) tokens so far.
	thoughts, longest := 0, 0
	for j, m := range messages {
		thought, visible := m.Reasoning, m.Content+string(m.ToolCalls)
		if before, after, inline := strings.Cut(visible, end); inline && m.Role == "assistant" {
			thought, visible = thought+before, after
		}
		hidden, shown := len(e.spans(thought)), len(e.spans(visible))

		longest -= shown
		switch m.Role {
		case "user":
			thoughts = 0
		case "assistant":
			thoughts += hidden + markup
		}
		if isLearned(m) {
			longest = max(longest, thoughts)
		}
		if isLearned(m) && i < j && j < len(messages)-1 {
			cut.Lost += hidden + shown + 1
		}
	}
	cut.Needed = max(cut.Needed, lastEnds[0]-1+longest-thoughts)
	return cut
}
