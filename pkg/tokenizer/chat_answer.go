package tokenizer

import (
	"errors"
	"regexp"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/domain/reasoning"
)

func (c *Chat) thinking() reasoning.Marks { return reasoning.MarksIn(c.source) }

var (
	// promptThought matches the thinking block that a generation prompt opens, or opens and closes.
	promptThought = regexp.MustCompile(`^(<think>|<\|channel>thought)\s*((</think>|<channel\|>)\s*)?$`)
	emptyThought  = regexp.MustCompile(`^\s*<think>\s*</think>\s*`)

	errPromptDiffers = errors.New("the chat template writes the prompt of this answer differently in training and in generation; use another template")
	errNoEnd         = errors.New("the chat template does not end this answer with a special token, so the model could not learn to stop; use another template")
)

// answer is the last message of a conversation as the model would generate it.
type answer struct {
	prompt string // the generation prompt
	turn   string // what follows it
	end    int    // in turn, of the token that ends the answer
}

// lastAnswer locates the last message. Usually the conversation begins with its generation prompt, and
// the rest is the answer. Otherwise the two are put together from their parts.
func (c *Chat) lastAnswer(messages []Message) (a answer, err error) {
	m := messages[len(messages)-1]
	if a.prompt, err = c.Render(messages[:len(messages)-1], true); err != nil {
		return a, err
	}
	closed, err := c.Render(messages, false)
	if err != nil {
		return a, err
	}
	var follows bool
	a.turn, follows = strings.CutPrefix(closed, a.prompt)
	if thought, _ := m.thought(c.thinking()); !follows || c.thinks() && !strings.Contains(a.turn, thought) {
		a.turn, err = c.assembleTurn(a.prompt, messages)
		if bare := withoutTextBesideCalls(messages); errors.Is(err, errPromptDiffers) && !slices.Equal(bare, messages) {
			var other answer
			other, err = c.lastAnswer(bare)
			a.turn = other.turn
		}
		if err != nil {
			return a, err
		}
	}
	calls, _ := parseCalls(m.ToolCalls) // Render has checked them
	if slices.ContainsFunc(calls, func(call toolCall) bool { return !strings.Contains(a.turn, call.name) }) {
		return a, errCallsDropped
	}
	a.end, err = c.findEnd(a.turn, m)
	return a, err
}

// withoutTextBesideCalls returns the messages without the content of earlier answers that call tools. Gemma 4's
// template writes that content behind the results, and ends the turn there only in a prompt.
func withoutTextBesideCalls(messages []Message) []Message {
	messages = slices.Clone(messages)
	for i := range messages[:len(messages)-1] {
		if messages[i].ToolCalls != "" {
			messages[i].Content = ""
		}
	}
	return messages
}

// thinks reports whether the template knows thinking blocks.
func (c *Chat) thinks() bool { return strings.Contains(c.source, c.thinking().End) }

// thought returns the reasoning of an answer, from its field or its content, and the rest of the content.
func (m Message) thought(marks reasoning.Marks) (thought, rest string) {
	before, after, inline := strings.Cut(m.Content, marks.End)
	if m.Reasoning != "" || !inline {
		return strings.TrimSpace(m.Reasoning), m.Content
	}
	return strings.TrimSpace(strings.TrimPrefix(strings.TrimSpace(before), marks.Start)), strings.TrimLeft(after, "\n")
}

// DropsReasoning reports whether the last message has reasoning that is not trained, because its prompt
// closes the thinking block.
func (c *Chat) DropsReasoning(messages []Message) bool {
	last, marks := len(messages)-1, c.thinking()
	if last < 1 || messages[last].Role != "assistant" {
		return false
	}
	if thought, _ := messages[last].thought(marks); thought == "" {
		return false
	}
	prompt, err := c.Render(messages[:last], true)
	return err == nil && strings.HasSuffix(strings.TrimSpace(prompt), marks.End)
}

// assembleTurn returns what follows the prompt: a thinking block, and the rest of the answer as the
// template writes it. DeepSeek-R1's template opens the block in the prompt, and drops it from all
// answers. A prompt that closes the block turns thinking off, so the reasoning is left out.
func (c *Chat) assembleTurn(prompt string, messages []Message) (string, error) {
	header, block, marks := prompt, "", c.thinking()
	if at := strings.LastIndex(prompt, marks.Start); at >= 0 && promptThought.MatchString(prompt[at:]) {
		header, block = prompt[:at], prompt[at:]
	}
	if block == "" && !c.thinks() {
		return c.turnAfter(header, messages)
	}
	messages = slices.Clone(messages)
	m := &messages[len(messages)-1]
	thought, rest := m.thought(marks)
	m.Reasoning, m.Content = "", rest
	turn, err := c.turnAfter(header, messages)
	turn = emptyThought.ReplaceAllString(turn, "")
	switch {
	case strings.Contains(block, marks.End), block == "" && thought == "":
		return turn, err
	case block == "":
		thought = marks.Start + "\n" + thought
	case thought == "" && marks.Gap == "": // Gemma's empty block has no empty line
		return marks.End + turn, err
	}
	return thought + "\n" + marks.End + marks.Gap + turn, err
}

// turnAfter returns the text of the last message, which follows the end of header. What precedes that
// may differ: Mistral's template has the system message only in a prompt.
func (c *Chat) turnAfter(header string, messages []Message) (string, error) {
	closed, err := c.Render(messages, false)
	if turn, ok := strings.CutPrefix(closed, header); ok || err != nil {
		return turn, err
	}
	other, err := c.Render(append(slices.Clone(messages[:len(messages)-1]), Message{Role: "assistant", Content: "\ue000"}), false)
	if err != nil {
		return "", err
	}
	start := commonPrefix(closed, other) // of the content
	const anchorBytes = len(" [/INST]")
	anchor := header[max(len(header)-anchorBytes, 0):]
	at := strings.LastIndex(closed[:start], anchor) + len(anchor)
	if at < len(anchor) || strings.TrimSpace(emptyThought.ReplaceAllString(closed[at:start], "")) != "" {
		return "", errPromptDiffers
	}
	return closed[at:], nil
}

// findEnd returns the end of the first special token after the content. Calls and reasoning may have
// special tokens of their own, so they last up to a token that ends generation or a plain answer.
func (c *Chat) findEnd(turn string, m Message) (int, error) {
	content, contentEnd := strings.TrimSpace(m.Content), 0
	if at := strings.Index(turn, content); at >= 0 {
		contentEnd = at + len(content)
	}
	if thought, after, found := strings.Cut(turn, c.thinking().End); found { // its marks may be special tokens, or contain a short answer
		_, rest := m.thought(c.thinking())
		from := len(thought) + len(c.thinking().End)
		if at := strings.Index(after, strings.TrimSpace(rest)); at >= 0 {
			from += at + len(strings.TrimSpace(rest))
		}
		contentEnd = max(contentEnd, from)
	}
	ends := func(id int32) bool { return id == c.tokenizer.Special().EOS || c.tokenizer.IsSpecial(id) }
	if m.ToolCalls != "" || m.Reasoning != "" {
		ends = func(id int32) bool { return slices.Contains(c.endTokens(), id) }
	}
	for _, t := range c.tokenizer.tokenize(turn) {
		if t.span.End > contentEnd && ends(t.id) {
			return t.span.End, nil
		}
	}
	return 0, errNoEnd
}

// findEndTokens returns the tokens that end generation, and the one that ends a plain answer.
func (c *Chat) findEndTokens() []int32 {
	ends := c.tokenizer.EndTokens()
	if a, err := c.lastAnswer([]Message{{Role: "user", Content: "a"}, {Role: "assistant", Content: "b"}}); err == nil {
		tokens := c.tokenizer.tokenize(a.turn[:a.end])
		ends = append(ends, tokens[len(tokens)-1].id)
	}
	return ends
}
