package display

import (
	"cmp"
	"io"
	"strings"
)

// WrappedText lays out text that is wrapped to the width of the terminal, or to 80 columns.
type WrappedText struct {
	out   io.Writer
	width int
	text  strings.Builder
}

// NewWrappedText returns an empty text that Flush writes to out.
func NewWrappedText(out io.Writer) *WrappedText {
	return &WrappedText{out: out, width: cmp.Or(TerminalWidth(out), 80)}
}

// Heading adds a line, after an empty one unless it is the first.
func (p *WrappedText) Heading(text string) {
	if p.text.Len() > 0 {
		p.text.WriteString("\n")
	}
	p.text.WriteString(text + "\n")
}

// Paragraph adds indented text with a label in its margin. A longer label gets its own line.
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
