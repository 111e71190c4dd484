package tokenizer

import (
	"fmt"
	"strings"
	"unicode"

	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
)

type normalizer func(text) text

type normalizerSpec struct {
	Type        string
	Normalizers []*normalizerSpec
	Pattern     patternSpec
	Content     string
	Prepend     string
	StripLeft   bool   `json:"strip_left"`
	StripRight  bool   `json:"strip_right"`
	Charsmap    []byte `json:"precompiled_charsmap"`

	CleanText    bool  `json:"clean_text"`
	ChineseChars bool  `json:"handle_chinese_chars"`
	StripAccents *bool `json:"strip_accents"`
	Lowercase    bool
}

func (n *normalizerSpec) build() (normalizer, error) {
	if n == nil {
		return chain(), nil
	}
	switch n.Type {
	case "Sequence":
		steps, err := buildAll(n.Normalizers, (*normalizerSpec).build)
		return chain(steps...), err
	case "BertNormalizer":
		return n.bert(), nil
	case "NFC":
		return unicodeForm(unicode15.NFC), nil
	case "NFD":
		return unicodeForm(unicode15.NFD), nil
	case "NFKC":
		return unicodeForm(unicode15.NFKC), nil
	case "NFKD":
		return unicodeForm(unicode15.NFKD), nil
	case "Lowercase":
		return lowercase, nil
	case "StripAccents":
		return without(unicode15.M), nil
	case "Precompiled":
		return newCharsmap(n.Charsmap)
	case "Prepend":
		return func(t text) text { return t.prepend(n.Prepend) }, nil
	case "Replace":
		p, err := n.Pattern.compile()
		return func(t text) text { return t.replace(p, n.Content) }, err
	case "Strip":
		return n.strip, nil
	}
	return nil, fmt.Errorf("the normalizer %q is not supported", n.Type)
}

func chain(steps ...normalizer) normalizer {
	return func(t text) text {
		for _, step := range steps {
			t = step(t)
		}
		return t
	}
}

func (n *normalizerSpec) strip(t text) text {
	if n.StripLeft {
		t = t.slice(run(t.s, unicode.IsSpace), len(t.s))
	}
	if n.StripRight {
		t = t.slice(0, len(strings.TrimRightFunc(t.s, unicode.IsSpace)))
	}
	return t
}

func (n *normalizerSpec) bert() normalizer {
	steps := []normalizer{func(t text) text { return t.mapRunes(n.bertRune) }}
	if valueOr(n.StripAccents, n.Lowercase) {
		steps = append(steps, unicodeForm(unicode15.NFD), without(unicode15.Mn))
	}
	if n.Lowercase {
		steps = append(steps, lowercase)
	}
	return chain(steps...)
}

func (n *normalizerSpec) bertRune(b *builder, r rune, from Span) {
	switch {
	case ' ' <= r && r <= '~':
		b.addRune(r, from)
	case n.CleanText && r != '\t' && !isNewline(r) && (r == unicode.ReplacementChar || unicode.In(r, unicode15.Cc, unicode15.Cf, unicode15.Co)):
	case n.CleanText && unicode.IsSpace(r):
		b.addRune(' ', from)
	case n.ChineseChars && isChinese(r):
		b.add(" "+string(r)+" ", from)
	default:
		b.addRune(r, from)
	}
}

// isChinese reports whether r is a CJK ideograph. It uses the same ranges as the Hugging Face tokenizers library,
// including that library's gap before U+2B920.
func isChinese(r rune) bool {
	return 0x3400 <= r && r <= 0x4DBF || 0x4E00 <= r && r <= 0x9FFF || 0xF900 <= r && r <= 0xFAFF ||
		0x20000 <= r && r <= 0x2A6DF || 0x2A700 <= r && r <= 0x2B81F || 0x2B920 <= r && r <= 0x2CEAF || 0x2F800 <= r && r <= 0x2FA1F
}

func lowercase(t text) text {
	return t.mapRunes(func(b *builder, r rune, from Span) {
		b.addRune(unicode15.LowerRune(r), from)
		if r == 'İ' { // This is the only letter whose lowercase form has two runes.
			b.addRune('\u0307', from)
		}
	})
}

func without(marks *unicode.RangeTable) normalizer {
	isMark := func(r rune) bool { return r >= 0x300 && unicode.Is(marks, r) }
	return func(t text) text {
		if !strings.ContainsFunc(t.s, isMark) {
			return t
		}
		return t.replace(eachRune(isMark), "")
	}
}

func unicodeForm(form unicode15.Form) normalizer {
	return func(t text) text {
		if form.QuickCheck(t.s) {
			return t
		}
		b := newBuilder(len(t.s))
		for start, end := range form.Segments(t.s) {
			b.add(form.String(t.s[start:end]), t.span(start, end))
		}
		return b.text()
	}
}
