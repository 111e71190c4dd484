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
	// promptThought matches a thinking block at the end of a generation prompt. The block has no content, and is either
	// left open or closed immediately.
	promptThought = regexp.MustCompile(`^(<think>|<\|channel>thought)\s*((</think>|<channel\|>)\s*)?$`)
	emptyThought  = regexp.MustCompile(`^\s*<think>\s*</think>\s*`)

	errPromptDiffers = errors.New("cannot train on this answer: the chat template formats the text before it differently in training " +
		"and in generation. Use another template")
	errNoEnd = errors.New("the chat template does not end this answer with a special token, so the model could not learn to stop; use another template")
)

// answer is the last message of a conversation, split into the prompt that the model sees and the text that it should
// generate.
type answer struct {
	prompt string // the rendered earlier messages, followed by the header that opens the answer
	turn   string // the rendered answer, which follows the prompt
	end    int    // the offset in the rendered answer just after the token that ends it
}

// lastAnswer renders the last message, which is an answer, and separates it from its generation prompt. Usually the
// rendered conversation starts with that prompt, and the rest of the text is the answer. If it does not, lastAnswer
// assembles the answer from its parts.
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
	if thought, _ := m.thought(c.thinking()); !follows || c.supportsThinking() && !strings.Contains(a.turn, thought) {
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
	calls, _ := parseCalls(m.ToolCalls) // Ignore the error: Render has already validated the calls.
	if slices.ContainsFunc(calls, func(call toolCall) bool { return !strings.Contains(a.turn, call.name) }) {
		return a, errCallsDropped
	}
	a.end, err = c.findEnd(a.turn, m)
	return a, err
}

// withoutTextBesideCalls returns a copy of messages in which the earlier answers that call tools have their text
// content removed.
//
// This is needed for Gemma 4, whose template renders that text after the tool results. It ends the turn after the text
// only when it renders a generation prompt, so the prompt would differ from the rendered conversation.
func withoutTextBesideCalls(messages []Message) []Message {
	messages = slices.Clone(messages)
	for i := range messages[:len(messages)-1] {
		if messages[i].ToolCalls != "" {
			messages[i].Content = ""
		}
	}
	return messages
}

// supportsThinking reports whether the chat template supports thinking blocks, in which a model reasons before it
// answers.
func (c *Chat) supportsThinking() bool { return strings.Contains(c.source, c.thinking().End) }

// thought splits an answer into its reasoning and the rest of its content. The reasoning comes from m.Reasoning if that
// is set, and otherwise from a thinking block inside m.Content.
func (m Message) thought(marks reasoning.Marks) (thought, rest string) {
	before, after, inline := strings.Cut(m.Content, marks.End)
	if m.Reasoning != "" || !inline {
		return strings.TrimSpace(m.Reasoning), m.Content
	}
	return strings.TrimSpace(strings.TrimPrefix(strings.TrimSpace(before), marks.Start)), strings.TrimLeft(after, "\n")
}

// DropsReasoning reports whether the last message has reasoning that would be left out of training. That happens if the
// template's generation prompt already closes the thinking block.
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

// assembleTurn builds the text that the model should generate after the given prompt: a thinking block, followed by the
// rest of the answer as the template renders it.
//
// It is used when the rendered conversation does not contain that text. For example, DeepSeek-R1's template opens the
// thinking block in the prompt, but removes the block from all answers. If the prompt also closes the block, thinking
// is turned off and the reasoning is left out.
func (c *Chat) assembleTurn(prompt string, messages []Message) (string, error) {
	header, block, marks := prompt, "", c.thinking()
	if at := strings.LastIndex(prompt, marks.Start); at >= 0 && promptThought.MatchString(prompt[at:]) {
		header, block = prompt[:at], prompt[at:]
	}
	if block == "" && !c.supportsThinking() {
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
	case thought == "" && marks.Gap == "": // Gemma writes an empty thinking block without a blank line.
		return marks.End + turn, err
	}
	return thought + "\n" + marks.End + marks.Gap + turn, err
}

// turnAfter renders the conversation and returns the text of its last message. The first argument is the generation
// prompt for that message. The message is taken to start where the prompt's final characters occur in the rendered
// conversation. The earlier text need not match the prompt. For example, Mistral's template includes the system message
// only when it renders a prompt.
func (c *Chat) turnAfter(header string, messages []Message) (string, error) {
	closed, err := c.Render(messages, false)
	if turn, ok := strings.CutPrefix(closed, header); ok || err != nil {
		return turn, err
	}
	// The rendered conversation does not start with the prompt. Find where the answer's content begins by rendering a
	// different answer and comparing the two texts. Then search backward from there for the last bytes of the prompt.
	other, err := c.Render(append(slices.Clone(messages[:len(messages)-1]), Message{Role: "assistant", Content: "\ue000"}), false)
	if err != nil {
		return "", err
	}
	start := commonPrefix(closed, other) // the offset at which the answer's content begins
	const anchorBytes = len(" [/INST]")
	anchor := header[max(len(header)-anchorBytes, 0):]
	at := strings.LastIndex(closed[:start], anchor) + len(anchor)
	if at < len(anchor) || strings.TrimSpace(emptyThought.ReplaceAllString(closed[at:start], "")) != "" {
		return "", errPromptDiffers
	}
	return closed[at:], nil
}

// findEnd returns the offset just after the token that ends an answer. Its arguments are the answer's rendered text and
// its message.
//
// The end token is normally the first special token after the content. But tool calls and reasoning may contain special
// tokens themselves. An answer with tool calls or reasoning therefore extends to a token that stops generation, or to
// the token with which the template ends a plain answer.
func (c *Chat) findEnd(turn string, m Message) (int, error) {
	content, contentEnd := strings.TrimSpace(m.Content), 0
	if at := strings.Index(turn, content); at >= 0 {
		contentEnd = at + len(content)
	}
	// Search for the content after the thinking block. The block's delimiters may be special tokens, and a short answer
	// may also occur inside the block.
	if thought, after, found := strings.Cut(turn, c.thinking().End); found {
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

// findEndTokens returns the tokens that stop generation, plus the token with which the template ends a plain answer.
func (c *Chat) findEndTokens() []int32 {
	ends := c.tokenizer.EndTokens()
	if a, err := c.lastAnswer([]Message{{Role: "user", Content: "a"}, {Role: "assistant", Content: "b"}}); err == nil {
		tokens := c.tokenizer.tokenize(a.turn[:a.end])
		ends = append(ends, tokens[len(tokens)-1].id)
	}
	return ends
}
