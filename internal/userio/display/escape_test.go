package display

import (
	"fmt"
	"io"
	"strings"
	"testing"
)

func TestOneLine(t *testing.T) {
	const ordinary = "größe 名前 👩\u200d💻 \u200fא C:\\new \"a\" \ufffd caf\xe9"
	for text, want := range map[string]string{
		"":                        "",
		ordinary:                  ordinary,
		"\x1b]0;title\a\x1b[2J.":  `\x1b]0;title\a\x1b[2J.`,
		"a\r\nb\tc\b\x00\x7f":     `a\r\nb\tc\b\x00\x7f`,
		"\u009b2J \x9b2J \u0085":  `\u009b2J \x9b2J \u0085`,
		"\u2028 \u202egpj \u2067": `\u2028 \u202egpj \u2067`,
	} {
		if got := OneLine(text); got != want || OneLine(got) != want {
			t.Errorf("OneLine(%q) = %q, want %q", text, got, want)
		}
	}
}

func TestEscapingWriters(t *testing.T) {
	const text, line = "a\u009b\n\tb", `a\u009b\n\tb`
	for name, c := range map[string]struct {
		print func(io.Writer)
		want  string
	}{
		"text":     {func(w io.Writer) { fmt.Fprintln(w, text) }, "a\\u009b\n\tb\n"},
		"log":      {func(w io.Writer) { fmt.Fprintln(EscapingLines(w), text) }, "a\\u009b\\n\tb\n"},
		"raw":      {func(w io.Writer) { fmt.Fprint(Raw(Escaping(w)), text) }, text},
		"json":     {func(w io.Writer) { _ = JSONLine(w, text) }, "\"a\u009b\\n\\tb\"\n"},
		"lines":    {func(w io.Writer) { _ = Lines(w, []string{text, "c"}) }, line + "\nc\n"},
		"table":    {func(w io.Writer) { _ = Table(w, [][]string{{"A", "B"}, {text, "c"}}) }, "A             B\n" + line + "  c\n"},
		"bar":      {func(w io.Writer) { Redraw(SilenceAfter(t.Context(), w), text, 10) }, "\r" + line[:9] + "\x1b[K"},
		"transfer": {func(w io.Writer) { NewTransfer(w, text).show() }, line + ": 0 bytes of 0 bytes\n"},
	} {
		var out strings.Builder
		if c.print(Escaping(&out)); out.String() != c.want {
			t.Errorf("%s: got %q, want %q", name, &out, c.want)
		}
	}
}

func TestMessageReplacesBar(t *testing.T) {
	var screen strings.Builder
	out := Escaping(&screen)

	Redraw(SilenceAfter(t.Context(), out), "reading", 0)
	fmt.Fprintln(Escaping(out), "first")
	fmt.Fprintln(out, "second")
	Redraw(out, "sent", 0)
	fmt.Fprintln(out)
	fmt.Fprintln(out, "third")

	if want := "\rreading\x1b[K\r\x1b[Kfirst\nsecond\n\rsent\x1b[K\nthird\n"; screen.String() != want {
		t.Errorf("got %q, want %q", &screen, want)
	}
}
