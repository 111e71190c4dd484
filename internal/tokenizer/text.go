package tokenizer

import (
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
)

// Span is the range of bytes [Start, End) of the input that a token stands for.
type Span struct{ Start, End int }

// text is a valid UTF-8 string that is being tokenized. spans[i] is the range of the original input that byte i of s
// comes from, so that tokens can be traced back through normalization.
type text struct {
	s     string
	spans []Span
}

// newText converts the input s to a text. Each byte that is not valid UTF-8 is replaced with U+FFFD.
func newText(s string) text {
	b := newBuilder(len(s))
	for i := 0; i < len(s); {
		r, n := utf8.DecodeRuneInString(s[i:])
		b.addRune(r, Span{i, i + n})
		i += n
	}
	return b.text()
}

func (t text) slice(start, end int) text { return text{t.s[start:end], t.spans[start:end]} }

// span returns the range of the original input that t.s[start:end] comes from. start must be less than end.
func (t text) span(start, end int) Span { return Span{t.spans[start].Start, t.spans[end-1].End} }

// mapRunes builds a new text from t. It calls f for each rune, and f appends the rune's replacement to the builder.
func (t text) mapRunes(f func(b *builder, r rune, from Span)) text {
	b := newBuilder(len(t.s))
	for i, r := range t.s {
		f(b, r, t.spans[i])
	}
	return b.text()
}

// prepend returns t with prefix in front of it. An empty text is returned unchanged.
func (t text) prepend(prefix string) text {
	if t.s == "" {
		return t
	}
	b := newBuilder(len(prefix) + len(t.s))
	b.add(prefix, t.spans[0])
	b.addText(t)
	return b.text()
}

func (t text) replace(p pattern, content string) text {
	b, done := newBuilder(len(t.s)), 0
	p(t.s, func(start, end int) {
		b.addText(t.slice(done, start))
		b.add(content, t.span(start, end))
		done = end
	})
	b.addText(t.slice(done, len(t.s)))
	return b.text()
}

type builder struct {
	bytes []byte
	spans []Span
}

func newBuilder(size int) *builder { return &builder{make([]byte, 0, size), make([]Span, 0, size)} }

func (b *builder) text() text { return text{string(b.bytes), b.spans} }

func (b *builder) add(s string, from Span) {
	b.bytes = append(b.bytes, s...)
	b.align(from)
}

func (b *builder) addRune(r rune, from Span) {
	b.bytes = utf8.AppendRune(b.bytes, r)
	b.align(from)
}

func (b *builder) addText(t text) {
	b.bytes, b.spans = append(b.bytes, t.s...), append(b.spans, t.spans...)
}

func (b *builder) align(from Span) {
	for len(b.spans) < len(b.bytes) {
		b.spans = append(b.spans, from)
	}
}

// run returns the length in bytes of the longest prefix of s whose runes all satisfy the given predicate.
func run(s string, class func(rune) bool) int { return len(s) - len(strings.TrimLeftFunc(s, class)) }

// isWord reports whether r matches \w in a Unicode regular expression.
func isWord(r rune) bool {
	return unicode15.IsLetter(r) || unicode.In(r, unicode15.Nd, unicode15.M, unicode15.Pc, unicode15.Nl, unicode15.Other_Alphabetic, unicode15.Join_Control)
}

// isPunctuation reports whether r is punctuation. As in BERT, all ASCII symbols count as punctuation too.
func isPunctuation(r rune) bool {
	return unicode15.IsPunct(r) || r < utf8.RuneSelf && unicode15.IsSymbol(r)
}
