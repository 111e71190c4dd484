// Package wrap lays out text for a terminal: paragraphs with a hanging indent, tables, and the help of commands. Widths
// are measured in terminal columns. A word that is longer than a line is not broken, so that paths, hashes and settings
// can be copied.
//
// The widths come from go-runewidth. The line breaks are chosen here, because libraries for word wrapping either count
// runes instead of columns, or break paths and flags at their hyphens.
package wrap

import (
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
)

// Paragraph wraps text into lines of at most width columns, with a hanging indent. The label is placed in the left
// margin of the first line. A label that is too long for the margin gets a line of its own.
func Paragraph(label string, indent int, text string, width int) []string {
	return Columns.Paragraph(label, indent, text, width)
}

// Paragraph is like the package-level function [Paragraph], but measures text with the receiver.
func (m Ruler) Paragraph(label string, indent int, text string, width int) []string {
	return m.fill(label, indent, remedy.Words(text), width)
}

// Sentence wraps a long line at word boundaries and indents the continuation lines. A width of 0 means no limit.
func Sentence(line string, width int) []string {
	const indent = 4
	words := remedy.Words(line)
	if width == 0 || length(line) <= width || len(words) == 0 {
		return []string{line}
	}

	lines := []string{line[:strings.Index(line, words[0])] + words[0]}
	for _, word := range words[1:] {
		if last := &lines[len(lines)-1]; length(*last)+1+length(word) <= width {
			*last += " " + word
		} else {
			lines = append(lines, strings.Repeat(" ", indent)+word)
		}
	}
	return lines
}

func (m Ruler) fill(label string, indent int, words []string, width int) (lines []string) {
	line := label
	for i, word := range words {
		n := m.Width(line)
		if i == 0 && n > 0 && n >= indent || i > 0 && n+1+m.Width(word) > width {
			lines, line, n = append(lines, line), "", 0
		}
		line += strings.Repeat(" ", max(indent-n, min(n, 1))) + word
	}
	if line != "" {
		lines = append(lines, line)
	}
	return lines
}

func length(s string) int { return Columns.Width(s) }
