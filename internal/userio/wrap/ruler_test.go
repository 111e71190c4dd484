package wrap

import (
	"slices"
	"testing"
	"unicode"

	"golang.org/x/text/width"

	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
)

func TestLettersHaveTheirEastAsianWidth(t *testing.T) {
	for r := range rune(unicode.MaxRune) {
		if !unicode.IsLetter(r) && !unicode.IsPunct(r) || unicode.Is(unicode15.Cn, r) || r == '\u2329' || r == '\u232a' { // these brackets are deprecated
			continue
		}
		want := 1
		if kind := width.LookupRune(r).Kind(); kind == width.EastAsianWide || kind == width.EastAsianFullwidth {
			want = 2
		}
		if got := Columns.Width(string(r)); got != want {
			t.Fatalf("%U has %d columns, want %d", r, got, want)
		}
	}
}

func TestLayoutOfWideCharacters(t *testing.T) {
	for _, c := range []struct{ got, want []string }{
		{[]string{Columns.Head("银行名称", 5), Tail("银行名称", 5), Columns.Head("e\u0301e", 1)}, []string{"银行", "名称", "e\u0301"}},
		{[]string{Columns.Shorten("银行名称", 4), Runes.Shorten("银行名称", 4)}, []string{"银…", "银行名称"}},
		{Table([][]string{{"银行", "a"}, {"x", "b"}}, 80), []string{"银行  a", "x     b"}},
		{Paragraph("", 0, "银行 名称", 8), []string{"银行", "名称"}},
		{Sentence("warning: 银行名称 is odd; use `--set a=b`", 20), []string{"warning: 银行名称 is", "    odd; use", "    `--set a=b`"}},
		{Sentence("a  pipe", 0), []string{"a  pipe"}},
	} {
		if !slices.Equal(c.got, c.want) {
			t.Errorf("got %q, want %q", c.got, c.want)
		}
	}
}
