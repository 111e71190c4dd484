package unicode15

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"regexp/syntax"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/iotest"
	"unicode"

	"golang.org/x/text/unicode/norm"
	"golang.org/x/text/width"
)

// sameTables says that the standard library can serve as the reference.
const sameTables = unicode.Version == "15.0.0"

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
		name, want     string
		ours, standard func(string) string
	}{
		{"IsLetter", "9467324ffb356d20", keeping(IsLetter), keeping(unicode.IsLetter)},
		{"IsUpper", "bba5fa912aed567c", keeping(IsUpper), keeping(unicode.IsUpper)},
		{"IsLower", "b16f5e85f1dd11ce", keeping(IsLower), keeping(unicode.IsLower)},
		{"IsTitle", "fabb3e205241fd09", keeping(IsTitle), keeping(unicode.IsTitle)},
		{"IsDigit", "83a5de173180d25e", keeping(IsDigit), keeping(unicode.IsDigit)},
		{"IsNumber", "a5668c1fd24b699e", keeping(IsNumber), keeping(unicode.IsNumber)},
		{"IsMark", "539db0f71ee945ba", keeping(IsMark), keeping(unicode.IsMark)},
		{"IsPunct", "723d718b3b5f8654", keeping(IsPunct), keeping(unicode.IsPunct)},
		{"IsSymbol", "1e439a5f35c11d81", keeping(IsSymbol), keeping(unicode.IsSymbol)},
		{"IsPrint", "f07a270aaf230ec4", keeping(IsPrint), keeping(unicode.IsPrint)},
		{"Join_Control", "b8d0b3683f7dbf9b", in(Join_Control), in(unicode.Join_Control)},
		{"Other_Alphabetic", "a0721589147f3be8", in(Other_Alphabetic), in(unicode.Other_Alphabetic)},
		{"Other_Grapheme_Extend", "e5238b312fd97550", in(Other_Grapheme_Extend), in(unicode.Other_Grapheme_Extend)},
		{"NFC", "406b4b01f56f4ac0", NFC.String, norm.NFC.String},
		{"NFD", "bb582895d9d6c99c", NFD.String, norm.NFD.String},
		{"NFKC", "93f36113dbd3dd72", NFKC.String, norm.NFKC.String},
		{"NFKD", "6429d745a5e98eb4", NFKD.String, norm.NFKD.String},
		{"ToLower", "7dfb93fed550a26f", ToLower, strings.ToLower},
		{"ToUpper", "561feed94830f575", ToUpper, strings.ToUpper},
		{"SimpleFold", "23c76b16d470bfc6", mapping(SimpleFold), mapping(unicode.SimpleFold)},
		{"Quote", "4ac79b7d7f37b274", Quote, strconv.Quote},
		{"FoldWidth", "e6b1e631f20021b1", FoldWidth, width.Fold.String},
		{"Narrow", "6d5b8fb3c80e7232", Narrow, width.Narrow.String},
	} {
		got := c.ours(text)
		if digest(got) != c.want {
			t.Errorf("%s has the digest %s, want %s", c.name, digest(got), c.want)
		}
		if sameTables && got != c.standard(text) {
			t.Errorf("%s differs from Go 1.26", c.name)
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

// Only a newer Go takes these paths by itself.
func TestHidingUnassignedCodePoints(t *testing.T) {
	text := mixture() + strings.Repeat("e\u0301各", 5000) + "\u0897"
	for _, form := range []norm.Form{norm.NFC, norm.NFD, norm.NFKC, norm.NFKD} {
		want := Form(form).String(text)
		if mapAssigned(form.String, text) != want {
			t.Errorf("form %d: the text differs if it is normalized run by run", form)
		}

		got, err := io.ReadAll(newFormReader(form, iotest.OneByteReader(strings.NewReader(text))))
		if err != nil || string(got) != want {
			t.Errorf("form %d: the stream differs, or failed: %v", form, err)
		}
		if !maps.Equal(maps.Collect(Form(form).Segments(mask(text))), maps.Collect(Form(form).Segments(text))) {
			t.Errorf("form %d: the masked text has other segments", form)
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
		found.WriteString(expanded(t, `\p{`+name+`}`))
	}

	if got, want := digest(found.String()), "5a60fe82f71db264"; got != want {
		t.Errorf("the classes have the digest %s, want %s", got, want)
	}
}

func TestCompileKeepsTheSyntax(t *testing.T) {
	for _, pattern := range []string{
		`a\pL+\PN`, `[^\r\n\p{L}\p{N}]`, `[a\P{Lu}]`, `[\PC]`, `\p{^Han}\P{^Han}`, `[\pN-z]`, `[]\pN]\pM`, `[^]\pN]`, `[[:alpha:]\pN]\pM`, `[[]\pN`,
		`[\]\pN]`, `\[\pN\]`, `\\pL`, `\Q[\pL\E\pN`, `\Q\pL`, `\p{Any}\P{ASCII}\p{Assigned}`, `\p{lowercase letter}`, `(?i)\P{Lu}`,
	} {
		if expanded(t, pattern) == "" {
			t.Errorf("%s is refused", pattern)
		}
	}
	for _, pattern := range []string{`\p`, `\p{L`, `[a-\pL]`, `\p{Garay}`, `(`} {
		if expanded(t, pattern) != "" {
			t.Errorf("%s is accepted", pattern)
		}
	}
}

// expanded returns the pattern that Compile makes, or "" after an error. It must mean what the original does in Go 1.26.
func expanded(t *testing.T, pattern string) (result string) {
	t.Helper()
	var got *syntax.Regexp
	if re, err := Compile(pattern); err == nil {
		result = re.String()
		got, _ = syntax.Parse(result, syntax.Perl)
	}

	if want, _ := syntax.Parse(pattern, syntax.Perl); sameTables && !got.Equal(want) {
		t.Errorf("%s differs from Go 1.26", pattern)
	}
	return result
}
