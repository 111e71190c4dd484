package language

import (
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/lockstep-ml/lockstep/internal/domain/reasoning"
	"github.com/lockstep-ml/lockstep/pkg/tokenizer"
)

// chatMarkup recognizes and encodes chats that are in the model's template already, as scripts for TRL and Unsloth write
// them: a whole chat as a text, or its beginning as a prompt. The zero value recognizes none.
type chatMarkup struct {
	encoder exampleEncoder
	header  *regexp.Regexp // between a user's message and its answer, with any white space
	closer  string         // the part of the header that ends the user's turn, or ""
	opening string         // before the first message of a prompt
	tail    string         // after the last message of a prompt
	system  [2]string      // before a system message, and from there to the user's message
	start   []int32        // the start token, if the template writes it
	ends    []int32        // the tokens that end generation
	suffix  []int32        // those, and the others that scripts append to a text
}

// Placeholders for the content of messages.
const questionMark, answerMark, systemMark = "\ue000", "\ue001", "\ue002"

// Markup returns what the template writes around messages.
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
	prompt, _ := e.Chat.Render(messages[1:2], true) // an error leaves no text
	chat, _ := e.Chat.Render(messages[1:], false)   // only the last answer would have a thinking block
	opening, tail, prompts := strings.Cut(prompt, questionMark)
	_, chat, _ = strings.Cut(chat, questionMark)
	header, _, answers := strings.Cut(chat, answerMark)
	ids := m.tokens(header)
	if !prompts || !answers || !slices.ContainsFunc(ids, e.Tokenizer.IsSpecial) && !strings.ContainsAny(header, "<[") { // prose could have it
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

// withStart begins a text with the start token, as tokens does.
func (m chatMarkup) withStart(text string) string {
	if m.start == nil {
		return text
	}
	start, _ := m.encoder.Tokenizer.Token(m.start[0])
	return start + strings.TrimPrefix(text, start)
}

// beginning returns the text or the prompt of a formatted example.
func beginning(x example) string {
	if x.Messages != nil {
		return x.Messages[0].Content
	}
	return x.Text
}

// System returns the system message of a formatted example, or "".
func (m chatMarkup) System(x example) string {
	rest, opens := strings.CutPrefix(m.withStart(beginning(x)), m.system[0])
	if system, _, ends := strings.Cut(rest, m.system[1]); opens && ends && strings.ContainsAny(m.system[1], "<[") { // not Gemma's empty line
		return system
	}
	return ""
}

// Omitted returns the default system turn of the template if a formatted example lacks it, and otherwise "".
func (m chatMarkup) Omitted(x example) string {
	text := m.withStart(beginning(x))
	for i := range m.opening {
		if user := m.opening[i:]; strings.TrimSpace(user) != "" && strings.HasPrefix(text, user) {
			return m.opening[:i]
		}
	}
	return ""
}

// Mismatch says how the prompts that the template writes differ from those of a formatted example: they close the
// thinking block in which it reasons, or they have other markup.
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

// Example returns a prompt as the template writes it.
func (m chatMarkup) Example() string { return m.opening + "…" + m.tail }

// chatWithout returns the template without a text that its prompts have, or nil if its source does not spell that text out.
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
