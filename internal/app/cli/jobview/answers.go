package jobview

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/app/display"
	"github.com/lockstep-ml/lockstep/internal/app/wrap"
	"github.com/lockstep-ml/lockstep/internal/task/heldout"
)

// Without their special tokens, chat templates leave the names of the roles around the last message.
var (
	askingRole    = regexp.MustCompile(`^(?:(?:user|system|tool)\n+)+`)
	answeringRole = regexp.MustCompile(`(?:\n(?:assistant|model)|(\S)assistant)(?:\s*<think>\s*(?:</think>)?)?$`)
)

// changeLines shows an answer that training has changed, with a line of at most width columns for each of its texts.
func changeLines(c heldout.Change, width int) []string {
	const label = len("  expected  ")
	room := max(width-label, 2)

	prompt := flattened(answeringRole.ReplaceAllString(askingRole.ReplaceAllString(c.Prompt, ""), "$1"))
	if wrap.Columns.Width(prompt) > room { // the question is at its end
		prompt = "…" + wrap.Columns.Tail(prompt, room-1)
	}
	start, model := flattened(c.Start), flattened(c.Model)
	if same := commonPrefix(start, model); wrap.Columns.Width(same) >= room-2 { // or the two lines could look alike
		skipped := len(same) - len(wrap.Columns.Tail(same, room/2))
		start, model = "…"+start[skipped:], "…"+model[skipped:]
	}

	line := func(name, text string) string {
		return fmt.Sprintf("%-*s%s", label, "  "+name, wrap.Columns.Shorten(text, room))
	}
	return []string{"an answer that changed (lockstep eval shows more):",
		line("prompt", prompt), line("expected", flattened(c.Expected)), line("start", start), line("model", model)}
}

// commonPrefix returns the characters with which both texts begin.
func commonPrefix(a, b string) string {
	for at, r := range a {
		if !strings.HasPrefix(b[at:], string(r)) {
			return a[:at]
		}
	}
	return a
}

// flattened returns a text with single spaces in place of its line breaks.
func flattened(text string) string {
	return display.OneLine(strings.Join(strings.Fields(strings.ToValidUTF8(text, "\ufffd")), " "))
}
