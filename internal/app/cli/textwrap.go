package cli

import (
	"cmp"
	"io"
	"strings"
	"unicode/utf8"
)

// wrappedText lays out text that is wrapped to the width of the terminal, or to 80 columns.
type wrappedText struct {
	out   io.Writer
	width int
	text  strings.Builder
}

func newWrappedText(out io.Writer) *wrappedText {
	return &wrappedText{out: out, width: cmp.Or(terminalWidth(out), 80)}
}

// heading adds a line, after an empty one unless it is the first.
func (p *wrappedText) heading(text string) {
	if p.text.Len() > 0 {
		p.text.WriteString("\n")
	}
	p.text.WriteString(text + "\n")
}

// paragraph adds indented text with a label in its margin. A longer label gets its own line.
func (p *wrappedText) paragraph(label string, indent int, text string) {
	line := label
	for i, word := range strings.Fields(text) {
		n := utf8.RuneCountInString(line)
		if i == 0 && n >= indent || i > 0 && n+1+utf8.RuneCountInString(word) > p.width {
			p.text.WriteString(line + "\n")
			line, n = "", 0
		}
		line += strings.Repeat(" ", max(indent-n, 1)) + word
	}
	if line != "" {
		p.text.WriteString(line + "\n")
	}
}

func (p *wrappedText) flush() error {
	_, err := io.WriteString(p.out, p.text.String())
	return err
}
