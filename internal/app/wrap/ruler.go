package wrap

import (
	"unicode"

	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
)

// Ruler is a way to measure text.
type Ruler int

// These are the rulers.
const (
	Columns Ruler = iota // as a terminal does: 2 for a wide character, 0 for a combining mark
	Runes                // 1 for each, for pipes and files
)

// wide has the blocks of the East Asian scripts, of the full-width forms, and of most emoji.
var wide = &unicode.RangeTable{
	R16: []unicode.Range16{
		{Lo: 0x1100, Hi: 0x115f, Stride: 1}, // Hangul Jamo
		{Lo: 0x2e80, Hi: 0xa4cf, Stride: 1}, // CJK, kana and Yi
		{Lo: 0xa960, Hi: 0xa97f, Stride: 1}, // Hangul Jamo
		{Lo: 0xac00, Hi: 0xd7a3, Stride: 1}, // Hangul syllables
		{Lo: 0xf900, Hi: 0xfaff, Stride: 1}, // compatibility ideographs
		{Lo: 0xfe10, Hi: 0xfe6f, Stride: 1}, // vertical and small forms
		{Lo: 0xff01, Hi: 0xff60, Stride: 1}, // full-width forms
		{Lo: 0xffe0, Hi: 0xffe6, Stride: 1}, // full-width signs
	},
	R32: []unicode.Range32{
		{Lo: 0x16fe0, Hi: 0x1b2ff, Stride: 1}, // Tangut, Khitan and kana
		{Lo: 0x1f200, Hi: 0x1f64f, Stride: 1}, // emoji, as the next three
		{Lo: 0x1f680, Hi: 0x1f6ff, Stride: 1},
		{Lo: 0x1f900, Hi: 0x1f9ff, Stride: 1},
		{Lo: 0x1fa70, Hi: 0x1faff, Stride: 1},
		{Lo: 0x20000, Hi: 0x3fffd, Stride: 1}, // ideographs
	},
}

func (m Ruler) runeWidth(r rune) int {
	switch {
	case m == Runes || r <= unicode.MaxLatin1:
		return 1
	case unicode.In(r, unicode15.Mn, unicode15.Me, unicode15.Cf):
		return 0
	case unicode.Is(wide, r):
		return 2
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

// Head returns the longest beginning of a line that fits width.
func (m Ruler) Head(line string, width int) string {
	for at, r := range line {
		if width -= m.runeWidth(r); width < 0 {
			return line[:at]
		}
	}
	return line
}

// Tail returns the longest end of a line that fits width.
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
