package wrap

import (
	"fmt"
	"unicode/utf8"

	"github.com/mattn/go-runewidth"
)

// Ruler is a method of measuring the width of text.
type Ruler int

// These are the methods of measuring text.
const (
	Columns Ruler = iota // Columns counts terminal columns: 2 for a wide character and 0 for a combining mark.
	Runes                // Runes counts every rune as 1. It is used for pipes and files.
)

// terminal measures text in columns. Unlike the library's default, it ignores the locale, so that output is laid out in
// the same way on every machine.
var terminal = &runewidth.Condition{StrictEmojiNeutral: true}

// Width returns the width of a line.
func (m Ruler) Width(line string) int {
	if m == Runes {
		return utf8.RuneCountInString(line)
	}
	return terminal.StringWidth(line)
}

// Head returns the longest prefix of a line that fits within the given width.
func (m Ruler) Head(line string, width int) string {
	if m == Runes {
		return fmt.Sprintf("%.*s", max(width, 0), line)
	}
	return terminal.Truncate(line, width, "")
}

// Tail returns the longest suffix of a line that fits within the given number of terminal columns.
func Tail(line string, width int) string { return terminal.TruncatePrefix(line, width, "") }

// Shorten cuts a line that is wider than width, and ends it with an ellipsis.
func (m Ruler) Shorten(line string, width int) string {
	if m.Width(line) <= width {
		return line
	}
	return m.Head(line, width-1) + "…"
}
