package jobview

import (
	"fmt"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/app/display"
	"github.com/lockstep-ml/lockstep/internal/task/heldout"
)

// changeLines shows an answer that training has changed, with a line of at most width columns for each of its texts.
func changeLines(c heldout.Change, width int) []string {
	const label = len("  expected  ")
	room := max(width-label, 2)

	prompt := flattened(c.Prompt)
	if len(prompt) > room { // the question is at its end
		prompt = append([]rune("…"), prompt[len(prompt)-room+1:]...)
	}
	start, model := flattened(c.Start), flattened(c.Model)
	same := 0
	for same < min(len(start), len(model)) && start[same] == model[same] {
		same++
	}
	if same >= room-1 { // or the two lines would look alike
		skipped := same - room/2
		start, model = append([]rune("…"), start[skipped:]...), append([]rune("…"), model[skipped:]...)
	}

	line := func(name string, text []rune) string {
		if len(text) > room {
			text = append(text[:room-1:room-1], '…')
		}
		return fmt.Sprintf("%-*s%s", label, "  "+name, string(text))
	}
	return []string{"an answer that changed (lockstep eval shows more):",
		line("prompt", prompt), line("expected", flattened(c.Expected)), line("start", start), line("model", model)}
}

// flattened returns a text with single spaces in place of its line breaks.
func flattened(text string) []rune {
	return []rune(display.OneLine(strings.Join(strings.Fields(text), " ")))
}
