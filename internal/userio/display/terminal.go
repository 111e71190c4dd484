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

	"github.com/lockstep-ml/lockstep/internal/base/logqueue"
	"github.com/lockstep-ml/lockstep/internal/userio/wrap"
)

// fileOf unwraps an escaping or queued writer and returns the underlying file, if there is one.
func fileOf(out io.Writer) (*os.File, bool) {
	out = Raw(out)
	if queue, ok := out.(*logqueue.Writer); ok {
		out = queue.Unwrap()
	}
	f, ok := out.(*os.File)
	return f, ok
}

// IsTerminal reports whether the writer is a terminal.
func IsTerminal(out io.Writer) bool {
	f, ok := fileOf(out)
	return ok && term.IsTerminal(int(f.Fd()))
}

// TerminalWidth returns the width of the terminal in columns, or 80 if the terminal does not report its width. It
// returns 0 if the writer is not a terminal.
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

// RulerOf returns how to measure the width of text for a writer: in columns for a terminal, and in runes otherwise.
func RulerOf(out io.Writer) wrap.Ruler {
	if TerminalWidth(out) > 0 {
		return wrap.Columns
	}
	return wrap.Runes
}

// Warn prints a warning. On a terminal, long lines are wrapped at word boundaries.
func Warn(out io.Writer, text string) {
	var lines []string
	for line := range strings.SplitSeq(text, "\n") {
		lines = append(lines, wrap.Sentence(line, TerminalWidth(out))...)
	}
	fmt.Fprintln(out, strings.Join(lines, "\n"))
}

// WrapLine wraps a long line and indents the continuation lines. It prefers to break at a double space, which separates
// the fields of a line. A width of 0 means no limit.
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

// Lines prints each string on a line of its own, and escapes any control characters in the strings.
func Lines(out io.Writer, lines []string) error {
	_, err := io.WriteString(out, strings.Join(oneLineEach(lines), "\n")+"\n")
	return err
}

// eraseRight is the ANSI escape sequence that clears the line to the right of the terminal's cursor.
const eraseRight = "\x1b[K"

// Redraw overwrites the current line of a terminal with a text, which is clipped to fit the given width. A width of 0
// means no limit.
//
// If the writer comes from [Escaping], the next message overwrites the line in turn. Write a single line break to keep
// the line on the screen.
func Redraw(out io.Writer, text string, width int) {
	text = OneLine(text)
	if width > 0 {
		text = Clip(text, width-1)
	}
	fmt.Fprint(Raw(out), "\r", text, eraseRight)
	barOf(out).Store(text != "")
}

// Erase clears the current line of a terminal.
func Erase(out io.Writer) { Redraw(out, "", 0) }

// Clip shortens text to at most width columns.
func Clip(text string, width int) string { return wrap.Columns.Head(text, width) }

// Bar returns a progress bar that is filled to the given fraction. The width is in columns and includes the brackets.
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

// These are the minimum intervals between progress updates. BarEvery applies to a bar on a terminal, and LineEvery to
// plain lines in a file or pipe.
const (
	BarEvery  = 100 * time.Millisecond
	LineEvery = 5 * time.Second
)

const Gap = "  " // Gap separates the fields of a line of output.

// During runs a function. If the writer is a terminal, it shows a status text until the function returns, so that the
// user knows what is taking so long.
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

// AlignedLines formats rows as a table, and returns its lines. It uses only the given number of columns, starting from
// the left. The first row is the heading. A column whose cells are all empty below the heading is omitted.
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
	_ = Table(&text, kept) // Writing to a buffer cannot fail.
	return strings.Split(strings.TrimSuffix(text.String(), "\n"), "\n")
}

// Widest returns the width of the widest line, in terminal columns.
func Widest(lines []string) (width int) {
	for _, line := range lines {
		width = max(width, wrap.Columns.Width(line))
	}
	return width
}
