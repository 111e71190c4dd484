package wrap

import (
	"unicode"

	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
)

// Ruler is a method of measuring the width of text.
type Ruler int

// These are the methods of measuring text.
const (
	Columns Ruler = iota // Columns counts terminal columns: 2 for a wide character and 0 for a combining mark.
	Runes                // Runes counts every rune as 1. It is used for pipes and files.
)

// wide lists the Unicode ranges whose characters take two terminal columns: East Asian scripts, full-width forms and
// most emoji.
var wide = []struct{ first, last rune }{
	{0x1100, 0x115f},   // Hangul Jamo
	{0x2e80, 0xa4cf},   // CJK, kana and Yi
	{0xa960, 0xa97f},   // Hangul Jamo
	{0xac00, 0xd7a3},   // Hangul syllables
	{0xf900, 0xfaff},   // compatibility ideographs
	{0xfe10, 0xfe6f},   // vertical and small forms
	{0xff01, 0xff60},   // full-width forms
	{0xffe0, 0xffe6},   // full-width signs
	{0x16fe0, 0x1b2ff}, // Tangut, Khitan and kana
	{0x1f200, 0x1f64f}, // This range and the next three are emoji.
	{0x1f680, 0x1f6ff},
	{0x1f900, 0x1f9ff},
	{0x1fa70, 0x1faff},
	{0x20000, 0x3fffd}, // ideographs
}

func (m Ruler) runeWidth(r rune) int {
	switch {
	case m == Runes || r <= unicode.MaxLatin1:
		return 1
	case unicode.In(r, unicode15.Mn, unicode15.Me, unicode15.Cf):
		return 0
	}

	for _, block := range wide {
		if block.first <= r && r <= block.last {
			return 2
		}
	}
	return 1
}

// Width returns the width of a line.
func (m Ruler) Width(line string) (width int) {
	for _, r := range line {
		width += m.runeWidth(r)
	}
	return width
}

// Head returns the longest prefix of a line that fits within the given width.
func (m Ruler) Head(line string, width int) string {
	for at, r := range line {
		width -= m.runeWidth(r)
		if width < 0 {
			return line[:at]
		}
	}
	return line
}

// Tail returns the longest suffix of a line that fits within the given width.
func (m Ruler) Tail(line string, width int) string {
	rest := m.Width(line)
	for at, r := range line {
		if rest <= width {
			return line[at:]
		}
		rest -= m.runeWidth(r)
	}
	return ""
}

// Shorten cuts a line that is wider than width, and ends it with an ellipsis.
func (m Ruler) Shorten(line string, width int) string {
	if m.Width(line) <= width {
		return line
	}
	return m.Head(line, width-1) + "…"
}
