package display

import (
	"cmp"
	"io"
	"strings"
)

// WrappedText collects headings and paragraphs, and wraps them to the width of the terminal. If the output is not a
// terminal, the width is 80 columns.
type WrappedText struct {
	out   io.Writer
	width int
	text  strings.Builder
}

// NewWrappedText returns an empty text that Flush writes to out.
func NewWrappedText(out io.Writer) *WrappedText {
	return &WrappedText{out: out, width: cmp.Or(TerminalWidth(out), 80)}
}

// Heading adds a heading. Every heading except one at the very start is preceded by an empty line.
func (p *WrappedText) Heading(text string) {
	if p.text.Len() > 0 {
		p.text.WriteString("\n")
	}
	p.text.WriteString(text + "\n")
}

// Paragraph adds indented text with a label in its left margin. A label that is too long for the margin gets a line of
// its own.
func (p *WrappedText) Paragraph(label string, indent int, text string) {
	for _, line := range RulerOf(p.out).Paragraph(label, indent, text, p.width) {
		p.text.WriteString(line + "\n")
	}
}

// Flush writes the text.
func (p *WrappedText) Flush() error {
	_, err := io.WriteString(p.out, p.text.String())
	return err
}
