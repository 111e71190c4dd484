package display

import (
	"io"
	"strconv"
	"strings"
	"sync/atomic"
	"unicode"
	"unicode/utf8"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
)

// Escape replaces the control characters of a text with Go escape sequences such as \x1b and \n. The second argument
// lists the control characters to leave unchanged.
//
// The control characters are C0, DEL, C1 (also as single bytes that are not valid UTF-8), and Unicode's line separators
// and bidirectional overrides. Backslashes are not escaped, so escaping a text twice has the same result as escaping it
// once.
func Escape(text, keep string) string {
	var b strings.Builder
	copied := 0
	for at := 0; at < len(text); {
		r, size := utf8.DecodeRuneInString(text[at:])
		if size == 1 {
			r = rune(text[at])
		}
		if isControl(r) && !strings.ContainsRune(keep, r) {
			b.WriteString(text[copied:at])
			b.WriteString(strings.Trim(strconv.Quote(text[at:at+size]), `"`))
			copied = at + size
		}
		at += size
	}
	return b.String() + text[copied:]
}

func isControl(r rune) bool {
	return unicode.IsControl(r) || '\u2028' <= r && r <= '\u202e' || '\u2066' <= r && r <= '\u2069'
}

// OneLine escapes all control characters, including line breaks and tabs, so that untrusted text cannot forge another
// line or column of output.
func OneLine(text string) string { return Escape(text, "") }

func oneLineEach(texts []string) []string {
	escaped := make([]string, len(texts))
	for i, text := range texts {
		escaped[i] = OneLine(text)
	}
	return escaped
}

// Escaping returns a writer that escapes all control characters except line breaks and tabs. Output to pipes and files
// is escaped too, because it is often shown in a terminal later. Each write must consist of whole UTF-8 characters.
func Escaping(out io.Writer) io.Writer { return Spelling(out, remedy.Flag) }

// Spelling is like [Escaping], but also chooses the syntax of the job settings that messages recommend. For example, a
// setting can be shown as a --set flag or as a line of a job file.
func Spelling(out io.Writer, way remedy.Way) io.Writer {
	return escaping{Raw(out), "\n\t", way, barOf(out)}
}

// EscapingBoth applies [Escaping] to a command's standard output and standard error. If both are terminals, they share
// the state of the progress bar, so that a message on one stream erases a bar that was drawn on the other.
func EscapingBoth(stdout, stderr io.Writer) (io.Writer, io.Writer) {
	stdout = Escaping(stdout)
	if IsTerminal(stdout) && IsTerminal(stderr) {
		stderr = escaping{out: Raw(stderr), bar: barOf(stdout)}
	}
	return stdout, Escaping(stderr)
}

// WayOf returns the syntax in which a writer from [Spelling] shows recommended job settings. For other writers it
// returns remedy.Flag.
func WayOf(out io.Writer) remedy.Way {
	w, _ := out.(escaping)
	return w.way
}

// EscapingLines is like [Escaping], but for a log in which each write is one entry. It escapes all line breaks except
// the one at the end of a write.
func EscapingLines(out io.Writer) io.Writer { return escaping{Raw(out), "\t", remedy.Flag, barOf(out)} }

// Raw returns the underlying writer without escaping. Use it for machine-readable output, for generated text, and for
// our own terminal escape sequences.
func Raw(out io.Writer) io.Writer {
	switch w := out.(type) {
	case escaping:
		return w.out
	case untilDone:
		return untilDone{Raw(w.Writer), w.ctx}
	}
	return out
}

// barOf returns the boolean that is true while a progress bar occupies the writer's current line. If the writer does
// not track progress bars, barOf returns a new boolean.
func barOf(out io.Writer) *atomic.Bool {
	switch w := out.(type) {
	case escaping:
		return w.bar
	case untilDone:
		return barOf(w.Writer)
	}
	return new(atomic.Bool)
}

// escaping is the writer that [Escaping] and its variants return.
type escaping struct {
	out  io.Writer
	keep string
	way  remedy.Way
	bar  *atomic.Bool // bar is true while a progress bar occupies the current line. Redraw sets it.
}

func (w escaping) Write(p []byte) (int, error) {
	text := strings.TrimSuffix(string(p), "\n")
	text = Escape(w.way.Spell(text), w.keep) + string(p[len(text):])

	hadBar := w.bar.Swap(false)
	if hadBar && text != "\n" {
		text = "\r" + eraseRight + text
	}

	if _, err := io.WriteString(w.out, text); err != nil {
		return 0, err
	}
	return len(p), nil
}
