package unicode15

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/iotest"
	"unicode"

	"golang.org/x/text/unicode/norm"
)

func digest(s string) string { return fmt.Sprintf("%.8x", sha256.Sum256([]byte(s))) }

func allCodePoints() string {
	var all strings.Builder
	for r := range unicode.MaxRune + 1 {
		all.WriteRune(r)
	}
	return all.String()
}

// mixture returns random runes that combine, with those that do so only after Unicode 15, and invalid UTF-8.
func mixture() string {
	parts := strings.Split("aeé Åﬁｶﾞ각\u1100\u1161\u11a8\u0301\u0307\u0323\u0344\u0378\u0897\u1acf\ua7f1\uffff"+
		"\U000105c9\U000105d2\U00011382\U000113c2\U000113c9\U0001611e\U00016d67\U0001ccd6\U00050041\xff", "")
	random := rand.NewPCG(1, 2)

	var text strings.Builder
	for range 20_000 {
		text.WriteString(parts[random.Uint64()%uint64(len(parts))])
	}
	return text.String()
}

func keeping(class func(rune) bool) func(string) string {
	return mapping(func(r rune) rune {
		if class(r) {
			return r
		}
		return -1
	})
}

func mapping(f func(rune) rune) func(string) string {
	return func(s string) string { return strings.Map(f, s) }
}

func in(table *unicode.RangeTable) func(string) string {
	return keeping(func(r rune) bool { return unicode.Is(table, r) })
}

// The digests are those of Go 1.26. Never change one: the hashes of released jobs depend on them.
func TestAllCodePointsArePinned(t *testing.T) {
	text := allCodePoints() + mixture()
	for _, c := range []struct {
		name, want string
		ours       func(string) string
	}{
		{"IsLetter", "9467324ffb356d20", keeping(IsLetter)},
		{"IsUpper", "bba5fa912aed567c", keeping(IsUpper)},
		{"IsLower", "b16f5e85f1dd11ce", keeping(IsLower)},
		{"IsTitle", "fabb3e205241fd09", keeping(IsTitle)},
		{"IsDigit", "83a5de173180d25e", keeping(IsDigit)},
		{"IsNumber", "a5668c1fd24b699e", keeping(IsNumber)},
		{"IsMark", "539db0f71ee945ba", keeping(IsMark)},
		{"IsPunct", "723d718b3b5f8654", keeping(IsPunct)},
		{"IsSymbol", "1e439a5f35c11d81", keeping(IsSymbol)},
		{"IsPrint", "f07a270aaf230ec4", keeping(IsPrint)},
		{"Join_Control", "b8d0b3683f7dbf9b", in(Join_Control)},
		{"Other_Alphabetic", "a0721589147f3be8", in(Other_Alphabetic)},
		{"Other_Grapheme_Extend", "e5238b312fd97550", in(Other_Grapheme_Extend)},
		{"NFC", "406b4b01f56f4ac0", NFC.String},
		{"NFD", "bb582895d9d6c99c", NFD.String},
		{"NFKC", "93f36113dbd3dd72", NFKC.String},
		{"NFKD", "6429d745a5e98eb4", NFKD.String},
		{"ToLower", "7dfb93fed550a26f", ToLower},
		{"ToUpper", "561feed94830f575", ToUpper},
		{"SimpleFold", "23c76b16d470bfc6", mapping(SimpleFold)},
		{"Quote", "4ac79b7d7f37b274", Quote},
		{"FoldWidth", "e6b1e631f20021b1", FoldWidth},
		{"Narrow", "6d5b8fb3c80e7232", Narrow},
	} {
		got := c.ours(text)
		if digest(got) != c.want {
			t.Errorf("%s has the digest %s, want %s", c.name, digest(got), c.want)
		}
	}
}

func TestSegmentsArePinned(t *testing.T) {
	text := allCodePoints() + mixture()
	var found []byte
	for _, form := range []Form{NFC, NFD, NFKC, NFKD} {
		for start, end := range form.Segments(text) {
			found = strconv.AppendBool(append(found, byte(end-start)), form.QuickCheck(text[start:end]))
		}
	}

	if got, want := digest(string(found)), "78506c8e93247906"; got != want {
		t.Errorf("the segments have the digest %s, want %s", got, want)
	}
}

func TestReaderNormalizesLikeString(t *testing.T) {
	text := mixture() + strings.Repeat("e\u0301各", 5000) + "\u0897"
	for _, form := range []norm.Form{norm.NFC, norm.NFD, norm.NFKC, norm.NFKD} {
		want := Form(form).String(text)
		got, err := io.ReadAll(newFormReader(form, iotest.OneByteReader(strings.NewReader(text))))
		if err != nil || string(got) != want {
			t.Errorf("form %d: the stream differs, or failed: %v", form, err)
		}
	}

	broken := iotest.TimeoutReader(strings.NewReader("a\u0897b"))
	if _, err := io.ReadAll(newFormReader(norm.NFC, broken)); !errors.Is(err, iotest.ErrTimeout) {
		t.Errorf("got %v, want the error of the source", err)
	}
}

func TestEqualFold(t *testing.T) {
	// Later versions join some of the groups of one word.
	groups := [][]string{{""}, {"ok", "OK", "o\u212a"}, {"σ", "ς", "Σ"}, {"σa", "ΣA"}, {"\xff", "\ufffd"}, {"ɤ"}, {"\ua7cb"}, {"\u0390"}, {"\u1fd3"}}
	for _, group := range groups {
		for _, a := range group {
			for _, b := range slices.Concat(groups...) {
				if got := EqualFold(a, b); got != slices.Contains(group, b) {
					t.Errorf("EqualFold(%+q, %+q) = %t", a, b, got)
				}
			}
		}
	}
}

func TestClassesArePinned(t *testing.T) {
	names := slices.Concat(slices.Sorted(maps.Keys(unicode.Categories)), slices.Sorted(maps.Keys(unicode.CategoryAliases)), slices.Sorted(maps.Keys(unicode.Scripts)))
	var found strings.Builder
	for _, name := range names {
		found.WriteString(expanded(`\p{` + name + `}`))
	}

	if got, want := digest(found.String()), "5a60fe82f71db264"; got != want {
		t.Errorf("the classes have the digest %s, want %s", got, want)
	}
}

func TestCompileKeepsTheSyntax(t *testing.T) {
	// Later versions of Unicode classify these characters as version 15 does, so package regexp is the reference.
	const text = "aé7 Z-z½ 漢字\r\n]3\u0301 x\u0301 [4] [\\pL5 \\pL ab! ,漢 1é2"
	for _, pattern := range []string{
		`a\pL+\PN`, `[^\r\n\p{L}\p{N}]`, `[a\P{Lu}]`, `[\PC]`, `\p{^Han}\P{^Han}`, `[\pN-z]`, `[]\pN]\pM`, `[^]\pN]`, `[[:alpha:]\pN]\pM`, `[[]\pN`,
		`[\]\pN]`, `\[\pN\]`, `\\pL`, `\Q[\pL\E\pN`, `\Q\pL`, `\p{Any}\P{ASCII}\p{Assigned}`, `\p{lowercase letter}`, `(?i)\P{Lu}`,
	} {
		re, err := Compile(pattern)
		if err != nil {
			t.Errorf("%s is refused: %v", pattern, err)
			continue
		}
		got, want := re.FindAllString(text, -1), regexp.MustCompile(pattern).FindAllString(text, -1)
		if !slices.Equal(got, want) {
			t.Errorf("%s matches %q, want %q", pattern, got, want)
		}
	}
	for _, pattern := range []string{`\p`, `\p{L`, `[a-\pL]`, `\p{Garay}`, `(`} {
		if expanded(pattern) != "" {
			t.Errorf("%s is accepted", pattern)
		}
	}
}

// expanded returns the pattern that Compile makes, or "" after an error.
func expanded(pattern string) string {
	re, err := Compile(pattern)
	if err != nil {
		return ""
	}
	return re.String()
}
