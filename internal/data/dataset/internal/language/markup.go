package language

import (
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/lockstep-ml/lockstep/internal/domain/reasoning"
	"github.com/lockstep-ml/lockstep/internal/tokenizer"
)

// chatMarkup recognizes and encodes formatted chats, which are chats to which the model's template has already been
// applied. Scripts for TRL and Unsloth write such data, either with the whole chat as one text or with its beginning as
// a prompt. The zero value recognizes nothing.
type chatMarkup struct {
	encoder exampleEncoder
	header  *regexp.Regexp // header matches the markup between a user message and its answer, with any amount of white space.
	closer  string         // closer is the part of the markup before an answer that ends the user's turn, or "" if there is none.
	opening string         // opening is the text that the template writes before the user message of a one-message prompt.
	tail    string         // tail is the text that the template writes after the last message of a prompt.
	// system[0] is the text before a system message. system[1] is the text between the system message and the user
	// message.
	system [2]string
	start  []int32 // the start token, if the template writes it
	ends   []int32 // the tokens that end generation
	suffix []int32 // suffix holds the tokens in ends, plus the other tokens that data preparation scripts append to a text.
}

// These private-use characters stand in for the content of messages, so that the markup around them can be found in a
// rendered chat.
const questionMark, answerMark, systemMark = "\ue000", "\ue001", "\ue002"

// Markup discovers the markup that the chat template writes around messages, by rendering sample chats with placeholder
// content.
func (e exampleEncoder) Markup() (m chatMarkup) {
	if e.Chat == nil {
		return m
	}
	m = chatMarkup{encoder: e, ends: e.EndTokens()}
	m.suffix = append(slices.Clone(m.ends), e.Tokenizer.Special().EOS, e.Tokenizer.Special().Pad)
	if id, ok := e.Tokenizer.ID("<|endoftext|>"); ok {
		m.suffix = append(m.suffix, id)
	}
	messages := []tokenizer.Message{{Role: "system", Content: systemMark}, {Role: "user", Content: questionMark},
		{Role: "assistant", Content: answerMark}, {Role: "user", Content: "a"}}
	// Ignore the error: a failed call returns no text, so the placeholder is not found below.
	prompt, _ := e.Chat.Render(messages[1:2], true)
	// The sample ends with a user message, because the template could add a thinking block to a final answer.
	chat, _ := e.Chat.Render(messages[1:], false)
	opening, tail, prompts := strings.Cut(prompt, questionMark)
	_, chat, _ = strings.Cut(chat, questionMark)
	header, _, answers := strings.Cut(chat, answerMark)
	ids := m.tokens(header)
	// Recognize nothing if the header has no special token or bracket, because ordinary prose could then contain it.
	if !prompts || !answers || !slices.ContainsFunc(ids, e.Tokenizer.IsSpecial) && !strings.ContainsAny(header, "<[") {
		return m
	}
	if ids := m.tokens(prompt); len(ids) > 0 && ids[0] == e.Tokenizer.Special().BOS {
		m.start = ids[:1]
	}
	parts := strings.Fields(strings.ReplaceAll(header, "><", "> <"))
	if len(parts) > 1 && strings.HasSuffix(parts[0], ">") {
		m.closer = parts[0]
	}
	m.header = regexp.MustCompile(strings.ReplaceAll(regexp.QuoteMeta(strings.Join(parts, " ")), " ", `\s*`) + `\s*`)
	m.opening, m.tail = opening, strings.TrimLeftFunc(tail, unicode.IsSpace)
	prompt, _ = e.Chat.Render(messages[:2], true)
	prompt, _, _ = strings.Cut(prompt, questionMark)
	m.system[0], m.system[1], _ = strings.Cut(prompt, systemMark)
	return m
}

// withStart makes text begin with exactly one start token, if the chat template writes one.
func (m chatMarkup) withStart(text string) string {
	if m.start == nil {
		return text
	}
	start, _ := m.encoder.Tokenizer.Token(m.start[0])
	return start + strings.TrimPrefix(text, start)
}

// beginning returns the text that an example begins with, which is either its whole text or its prompt. The chat
// template has already been applied to the example.
func beginning(x example) string {
	if x.Messages != nil {
		return x.Messages[0].Content
	}
	return x.Text
}

// System extracts the system message from an example to which the chat template has already been applied. It returns ""
// if it finds none.
func (m chatMarkup) System(x example) string {
	rest, opens := strings.CutPrefix(m.withStart(beginning(x)), m.system[0])
	// Require a tag after the system message. Gemma's template writes only an empty line there, which is ambiguous.
	if system, _, ends := strings.Cut(rest, m.system[1]); opens && ends && strings.ContainsAny(m.system[1], "<[") {
		return system
	}
	return ""
}

// Omitted detects formatted chats that were written without the template's default system turn. It returns the text of
// that turn if the example lacks it, and otherwise "".
func (m chatMarkup) Omitted(x example) string {
	text := m.withStart(beginning(x))
	for i := range m.opening {
		if user := m.opening[i:]; strings.TrimSpace(user) != "" && strings.HasPrefix(text, user) {
			return m.opening[:i]
		}
	}
	return ""
}

// Mismatch compares x, a chat that was already formatted in the training data, with the prompts that the template
// writes at generation time. The first result is true if x contains reasoning, but the template's prompts close the
// thinking block. The second is true if the markup differs in another way.
func (m chatMarkup) Mismatch(x example) (unreasoned, other bool) {
	text := beginning(x)
	if x.Messages != nil {
		prompt, answer := m.split(x)
		text = prompt + answer
	}
	_, answer := m.lastAnswer(m.withoutNextPrompt(text))
	marks := reasoning.MarksIn(m.tail)
	thought, _, thinks := strings.Cut(answer, marks.End)
	unreasoned = thinks && strings.HasSuffix(trimEnd(m.tail), marks.End) && strings.TrimSpace(strings.TrimPrefix(thought, marks.Start)) != ""
	opens := m.System(x) != "" || strings.HasPrefix(m.withStart(text), m.opening)
	return unreasoned, !opens || !unreasoned && !strings.Contains(text, m.tail)
}

// Example returns a sample prompt in the template's markup, with "…" in place of the user's message.
func (m chatMarkup) Example() string { return m.opening + "…" + m.tail }

// chatWithout returns a variant of the chat template whose prompts lack the given text, such as a default system turn.
// It works by deleting that text from the template's source, and returns nil if this does not have the desired effect.
func chatWithout(t *tokenizer.Tokenizer, chat *tokenizer.Chat, text string) *tokenizer.Chat {
	shorter, err := t.NewChat(strings.NewReplacer(text, "", strings.ReplaceAll(text, "\n", `\n`), "").Replace(chat.Source()))
	if err != nil {
		return nil
	}
	messages := []tokenizer.Message{{Role: "user", Content: questionMark}}
	before, _ := chat.Render(messages, true)
	if after, err := shorter.Render(messages, true); err != nil || after != strings.Replace(before, text, "", 1) {
		return nil
	}
	return shorter
}
