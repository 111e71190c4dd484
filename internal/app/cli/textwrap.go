package cli

import (
	"cmp"
	"io"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/app/wrap"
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
	for _, line := range wrap.Paragraph(label, indent, text, p.width) {
		p.text.WriteString(line + "\n")
	}
}

func (p *wrappedText) flush() error {
	_, err := io.WriteString(p.out, p.text.String())
	return err
}
