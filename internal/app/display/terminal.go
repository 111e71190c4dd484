package display

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/term"

	"github.com/lockstep-ml/lockstep/internal/app/wrap"
	"github.com/lockstep-ml/lockstep/internal/base/logqueue"
)

// fileOf returns the file behind the escaping and the queue of out.
func fileOf(out io.Writer) (*os.File, bool) {
	out = Raw(out)
	if queue, ok := out.(*logqueue.Writer); ok {
		out = queue.Unwrap()
	}
	f, ok := out.(*os.File)
	return f, ok
}

// IsTerminal reports whether out is a terminal.
func IsTerminal(out io.Writer) bool {
	f, ok := fileOf(out)
	return ok && term.IsTerminal(int(f.Fd()))
}

// TerminalWidth returns the number of columns of out, 80 if the terminal does not say, and 0 if out
// is not a terminal.
func TerminalWidth(out io.Writer) int {
	if w, ok := out.(untilDone); ok {
		out = w.Writer
	}
	f, ok := fileOf(out)
	if !ok || !term.IsTerminal(int(f.Fd())) {
		return 0
	}
	if width, _, err := term.GetSize(int(f.Fd())); err == nil && width > 0 {
		return width
	}
	return 80
}

// RulerOf returns the way to measure text for out.
func RulerOf(out io.Writer) wrap.Ruler {
	if TerminalWidth(out) > 0 {
		return wrap.Columns
	}
	return wrap.Runes
}

// Warn prints a warning. A terminal gets it wrapped between its words.
func Warn(out io.Writer, text string) {
	var lines []string
	for line := range strings.SplitSeq(text, "\n") {
		lines = append(lines, wrap.Sentence(line, TerminalWidth(out))...)
	}
	fmt.Fprintln(out, strings.Join(lines, "\n"))
}

// WrapLine breaks a line that is wider than width, between columns if it can, and indents the rest.
// A width of 0 is unlimited.
func WrapLine(line string, width int) (lines []string) {
	const indent = "    "
	for width > 2*len(indent) && wrap.Columns.Width(line) > width {
		fits := wrap.Columns.Head(line, width)
		at := strings.LastIndex(fits, "  ")
		if at <= len(indent) {
			at = strings.LastIndex(fits, " ")
		}
		if at <= len(indent) {
			at = len(fits)
		}
		lines, line = append(lines, strings.TrimRight(line[:at], " ")), indent+strings.TrimLeft(line[at:], " ")
	}
	return append(lines, line)
}

// Lines prints each text as one line.
func Lines(out io.Writer, lines []string) error {
	_, err := io.WriteString(out, strings.Join(oneLineEach(lines), "\n")+"\n")
	return err
}

// eraseRight clears a line from the cursor to its end.
const eraseRight = "\x1b[K"

// Redraw replaces the current line of a terminal that has width columns. A width of 0 is unlimited.
// If out is from [Escaping], the next message replaces that line too; a bare line break keeps it.
func Redraw(out io.Writer, text string, width int) {
	if text = OneLine(text); width > 0 {
		text = Clip(text, width-1)
	}
	fmt.Fprint(Raw(out), "\r", text, eraseRight)
	barOf(out).Store(text != "")
}

// Erase clears the current line of a terminal.
func Erase(out io.Writer) { Redraw(out, "", 0) }

// Clip shortens text to at most width columns.
func Clip(text string, width int) string { return wrap.Columns.Head(text, width) }

// Bar returns a bar of the given width in columns, including its brackets.
func Bar(share float64, width int) string {
	inner := max(width-2, 1)
	full := int(share * float64(inner))
	return "[" + strings.Repeat("#", full) + strings.Repeat(".", inner-full) + "]"
}

// The minimum and maximum width of a bar in columns.
const (
	MinBarWidth = 12
	MaxBarWidth = 40
)

// Redraw intervals.
const (
	BarEvery  = 100 * time.Millisecond
	LineEvery = 5 * time.Second
)

const Gap = "  " // between parts

// During shows on a terminal what takes so long, while do runs.
func During(out io.Writer, what string, do func()) {
	if IsTerminal(out) {
		Redraw(out, what+" …", TerminalWidth(out))
		defer Erase(out)
	}
	do()
}

// SilenceAfter returns a writer that discards what is written after ctx has ended.
func SilenceAfter(ctx context.Context, out io.Writer) io.Writer { return untilDone{out, ctx} }

type untilDone struct {
	io.Writer
	ctx context.Context
}

func (w untilDone) Write(p []byte) (int, error) {
	if w.ctx.Err() != nil {
		return len(p), nil
	}
	return w.Writer.Write(p)
}

// AlignedLines formats the first columns of rows as a table, without those that have only a heading.
func AlignedLines(rows [][]string, columns int) []string {
	kept := make([][]string, len(rows))
	for c := range columns {
		if len(rows) > 1 && !slices.ContainsFunc(rows[1:], func(row []string) bool { return row[c] != "" }) {
			continue
		}
		for i, row := range rows {
			cell := strings.NewReplacer("\n", " ", "\t", " ").Replace(row[c])
			if i > 0 {
				cell = Dash(cell)
			}
			kept[i] = append(kept[i], cell)
		}
	}
	var text bytes.Buffer
	_ = Table(&text, kept) // a buffer does not fail
	return strings.Split(strings.TrimSuffix(text.String(), "\n"), "\n")
}

// Widest returns the columns of the widest line.
func Widest(lines []string) (width int) {
	for _, line := range lines {
		width = max(width, wrap.Columns.Width(line))
	}
	return width
}
