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

// Escape writes the control characters of text as in Go, such as \x1b and \n, except those in keep. They are
// C0, DEL, C1 (also as single bytes), and Unicode's line separators and bidirectional overrides.
// Backslashes stay, so escaping twice changes nothing.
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

// OneLine escapes all control characters, so that text cannot pass for another line or column.
func OneLine(text string) string { return Escape(text, "") }

func oneLineEach(texts []string) []string {
	escaped := make([]string, len(texts))
	for i, text := range texts {
		escaped[i] = OneLine(text)
	}
	return escaped
}

// Escaping returns a writer that escapes control characters other than line breaks and tabs. It does so for
// pipes and files too, since they end up in terminals. A write must consist of whole characters.
func Escaping(out io.Writer) io.Writer { return Spelling(out, remedy.Flag) }

// Spelling is [Escaping] that also spells the settings in messages for a way of giving jobs.
func Spelling(out io.Writer, way remedy.Way) io.Writer {
	return escaping{Raw(out), "\n\t", way, barOf(out)}
}

// EscapingBoth is [Escaping] for the two outputs of a command. In a terminal, a message on either replaces a bar on the other.
func EscapingBoth(stdout, stderr io.Writer) (io.Writer, io.Writer) {
	stdout = Escaping(stdout)
	if IsTerminal(stdout) && IsTerminal(stderr) {
		stderr = escaping{out: Raw(stderr), bar: barOf(stdout)}
	}
	return stdout, Escaping(stderr)
}

// WayOf returns the way for which a writer spells settings.
func WayOf(out io.Writer) remedy.Way {
	w, _ := out.(escaping)
	return w.way
}

// EscapingLines is [Escaping] for a log in which each write is an entry: only a line break at its end stays.
func EscapingLines(out io.Writer) io.Writer { return escaping{Raw(out), "\t", remedy.Flag, barOf(out)} }

// Raw returns out without its escaping: for output that programs read, generated text, and our own escape sequences.
func Raw(out io.Writer) io.Writer {
	switch w := out.(type) {
	case escaping:
		return w.out
	case untilDone:
		return untilDone{Raw(w.Writer), w.ctx}
	}
	return out
}

// barOf returns the flag that says whether the current line of out has a bar. A writer without one gets a new flag.
func barOf(out io.Writer) *atomic.Bool {
	switch w := out.(type) {
	case escaping:
		return w.bar
	case untilDone:
		return barOf(w.Writer)
	}
	return new(atomic.Bool)
}

type escaping struct {
	out  io.Writer
	keep string
	way  remedy.Way
	bar  *atomic.Bool // set by Redraw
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
