package jobview

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/task/heldout"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/wrap"
)

// When a chat is decoded without its special tokens, role names such as "user" and "assistant" remain around the last
// message. These patterns remove them.
var (
	askingRole    = regexp.MustCompile(`^(?:(?:user|system|tool)\n+)+`)
	answeringRole = regexp.MustCompile(`(?:\n(?:assistant|model)|(\S)assistant)(?:\s*<think>\s*(?:</think>)?)?$`)
)

// changeLines formats an example of a language model's answer that training has changed. The prompt, the expected
// answer, and the answers before and after training each get one line of at most width columns.
func changeLines(c heldout.Change, width int) []string {
	const label = len("  expected  ")
	room := max(width-label, 2)

	prompt := flattened(answeringRole.ReplaceAllString(askingRole.ReplaceAllString(c.Prompt, ""), "$1"))
	if wrap.Columns.Width(prompt) > room { // Keep the end of a long prompt, because that is where the question is.
		prompt = "…" + wrap.Tail(prompt, room-1)
	}
	start, model := flattened(c.Start), flattened(c.Model)
	// Skip most of a long common prefix. Otherwise the two answers could look identical after truncation.
	if same := commonPrefix(start, model); wrap.Columns.Width(same) >= room-2 {
		skipped := len(same) - len(wrap.Tail(same, room/2))
		start, model = "…"+start[skipped:], "…"+model[skipped:]
	}

	line := func(name, text string) string {
		return fmt.Sprintf("%-*s%s", label, "  "+name, wrap.Columns.Shorten(text, room))
	}
	return []string{"an answer that changed (lockstep eval shows more):",
		line("prompt", prompt), line("expected", flattened(c.Expected)), line("start", start), line("model", model)}
}

// commonPrefix returns the longest common prefix of two strings, without splitting a character.
func commonPrefix(a, b string) string {
	for at, r := range a {
		if !strings.HasPrefix(b[at:], string(r)) {
			return a[:at]
		}
	}
	return a
}

// flattened turns a text into a single line by collapsing white space and escaping control characters.
func flattened(text string) string {
	return display.OneLine(strings.Join(strings.Fields(strings.ToValidUTF8(text, "\ufffd")), " "))
}
