// Package wrap lays out text for a terminal: paragraphs with a hanging indent, tables, and the help
// of commands. Widths are counted in runes. A word that is longer than a line is not broken, so that
// paths, hashes and settings can be copied.
package wrap

import (
	"strings"
	"unicode/utf8"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
)

// Paragraph fills lines of at most width columns with the words of text, which begin at column
// indent. The label stands in the margin of the first line, or on its own line if it is too long.
func Paragraph(label string, indent int, text string, width int) []string {
	return fill(label, indent, remedy.Words(text), width)
}

func fill(label string, indent int, words []string, width int) (lines []string) {
	line := label
	for i, word := range words {
		n := length(line)
		if i == 0 && n > 0 && n >= indent || i > 0 && n+1+length(word) > width {
			lines, line, n = append(lines, line), "", 0
		}
		line += strings.Repeat(" ", max(indent-n, min(n, 1))) + word
	}
	if line != "" {
		lines = append(lines, line)
	}
	return lines
}

func length(s string) int { return utf8.RuneCountInString(s) }
