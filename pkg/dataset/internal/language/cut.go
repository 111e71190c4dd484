package language

import (
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/domain/reasoning"
	"github.com/lockstep-ml/lockstep/pkg/tokenizer"
)

// truncation says what a conversation has lost to the maximum length. It is zero if the conversation fits.
type truncation struct {
	// Lost counts the tokens of the answers that are left out.
	Lost int
	// Needed is a length at which nothing is cut. It is the least, unless each answer has a record of its own.
	Needed int
}

// answerEnds returns the number of tokens up to the end of each answer.
func answerEnds(c tokenizer.Conversation) (ends []int) {
	for i, answer := range c.Answer {
		if answer && (i+1 == len(c.IDs) || !c.Answer[i+1]) {
			ends = append(ends, i+1)
		}
	}
	return ends
}

// countLearned counts the tokens of a mask that have a loss.
func countLearned(mask []bool) (n int) {
	for _, loss := range mask {
		if loss {
			n++
		}
	}
	return n
}

type encodeFunc func([]tokenizer.Message) (tokenizer.Conversation, error)

// fit encodes a conversation up to its last answer. If that is too long, it is cut: later
// turns go first, then the middle of the longest messages before the first answer. No answer is
// ever cut, for the model would not see it end.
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

		if fit, _ := slices.BinarySearch(ends, e.Length+2); fit > 0 {
			end := ends[fit-1]
			cut.Lost = countLearned(c.Answer[end:])
			return tokenizer.Conversation{IDs: c.IDs[:end], Answer: c.Answer[:end]}, cut, nil
		}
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

// shorten removes up to a number of tokens from the middle of the longest message before the first
// answer. Instructions and questions usually stand at one of its ends.
func (e exampleEncoder) shorten(messages []tokenizer.Message, excess int) {
	var longest *string
	var spans []tokenizer.Span
	for i, m := range beforeAnswer(messages) {
		if s := e.spans(m.Content); len(s) > len(spans) {
			longest, spans = &messages[i].Content, s
		}
	}
	const margin = 4 // tokens may share a character, and new ones may form at the joint
	if keep := max(len(spans)-excess-margin, minPrompt); keep < len(spans) {
		*longest = withoutMiddle(*longest, spans, keep)
	}
}

// neverFits reports whether the first answer does not fit even after messages that are shorter than shorten leaves them.
// That spares a round of shortening for each message of a long history.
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

// withoutMiddle returns a number of the first and last tokens of a text.
func withoutMiddle(text string, spans []tokenizer.Span, keep int) string {
	return text[:spans[keep/2].Start] + text[spans[len(spans)-(keep+1)/2].Start:]
}

// cutFrom adds answer i, whose record is c, and all later ones to the cut of a conversation with a record for each answer.
// Those records would be quadratic in size, so only the last is encoded. The others follow from the tokens of their
// messages: a record has all earlier turns, but only the reasoning since the last question.
func (e exampleEncoder) cutFrom(cut truncation, c tokenizer.Conversation, messages []tokenizer.Message, i int) truncation {
	const markup = 8 // tokens around a thinking block, at most

	cut.Lost += countLearned(c.Answer)
	for !isLearned(messages[len(messages)-1]) {
		messages = messages[:len(messages)-1]
	}
	if i+1 == len(messages) {
		return cut
	}
	last, _ := e.Chat.EncodeLastAnswer(messages) // an error leaves no tokens, and shows once the answer fits
	lastEnds := answerEnds(last)
	if len(lastEnds) == 0 {
		return cut
	}
	cut.Lost += countLearned(last.Answer)

	end := reasoning.MarksIn(e.Chat.Source()).End
	thoughts, longest := 0, 0 // longest is the size of a record so far, less the visible tokens so far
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
