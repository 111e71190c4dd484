package tokenizer

import (
	"cmp"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
)

// preTokenizer splits the text t into words, and appends them to the given slice. t must not be empty, and the
// resulting words are never empty.
type preTokenizer func(words []text, t text) []text

type preTokenizerSpec struct {
	Type             string
	PreTokenizers    []*preTokenizerSpec
	Pattern          patternSpec
	Behavior         string
	Invert           bool
	IndividualDigits bool  `json:"individual_digits"`
	UseRegex         *bool `json:"use_regex"`
	Split            *bool
	spaceSpec
}

// spaceSpec holds the settings in tokenizer.json that control how spaces are represented in tokens.
type spaceSpec struct {
	Replacement    string
	AddPrefixSpace *bool  `json:"add_prefix_space"`
	PrependScheme  string `json:"prepend_scheme"`
}

// metaspace validates the settings of a Metaspace step, and returns its prepend scheme: "always", "first" or "never".
// Older files express the scheme as add_prefix_space.
func (s spaceSpec) metaspace() (string, error) {
	scheme := cmp.Or(s.PrependScheme, "always")
	if !valueOr(s.AddPrefixSpace, true) {
		scheme = "never"
	}
	if utf8.RuneCountInString(s.Replacement) != 1 {
		return "", fmt.Errorf("the Metaspace replacement %q is not supported; it must be a single character", s.Replacement)
	}
	if scheme != "always" && scheme != "first" && scheme != "never" {
		return "", fmt.Errorf("the Metaspace prepend_scheme %q is not supported; it must be always, first or never", scheme)
	}
	return scheme, nil
}

// behavior selects what happens to the delimiters when a text is split at the matches of a pattern.
type behavior string

const (
	removed            behavior = "Removed"
	isolated           behavior = "Isolated"
	contiguous         behavior = "Contiguous"
	mergedWithPrevious behavior = "MergedWithPrevious"
	mergedWithNext     behavior = "MergedWithNext"
)

func (p *preTokenizerSpec) build() (preTokenizer, error) {
	if p == nil {
		return refine(), nil
	}
	how := behavior(cmp.Or(p.Behavior, string(isolated)))
	if how != removed && how != isolated && how != contiguous && how != mergedWithPrevious && how != mergedWithNext {
		return nil, fmt.Errorf("the split behavior %q is not supported", how)
	}
	switch p.Type {
	case "Sequence":
		steps, err := buildAll(p.PreTokenizers, (*preTokenizerSpec).build)
		return refine(steps...), err
	case "BertPreTokenizer":
		return refine(split(eachRune(unicode.IsSpace), removed, false), split(eachRune(isPunctuation), isolated, false)), nil
	case "Whitespace":
		return split(scanner(wordOrSymbols), removed, true), nil
	case "WhitespaceSplit":
		return split(eachRune(unicode.IsSpace), removed, false), nil
	case "Punctuation":
		return split(eachRune(isPunctuation), how, false), nil
	case "Digits":
		if !p.IndividualDigits {
			how = contiguous
		}
		return split(eachRune(unicode15.IsNumber), how, false), nil
	case "Split":
		pattern, err := p.Pattern.compile()
		return split(pattern, how, p.Invert), err
	case "ByteLevel":
		return p.byteLevel, nil
	case "Metaspace":
		return p.buildMetaspace()
	}
	return nil, fmt.Errorf("the pre-tokenizer %q is not supported", p.Type)
}

// refine chains pre-tokenizers, so that each step further splits the words that the previous step produced.
func refine(steps ...preTokenizer) preTokenizer {
	return func(out []text, t text) []text {
		words := []text{t}
		for _, step := range steps {
			next := make([]text, 0, len(words))
			for _, word := range words {
				next = step(next, word)
			}
			words = next
		}
		return append(out, words...)
	}
}

func split(p pattern, how behavior, invert bool) preTokenizer {
	return func(words []text, t text) []text {
		// These are the offsets at which the most recent word begins, and up to which the text has been processed.
		var start, done int
		var previous bool // whether the most recently processed part of the text matched the pattern
		part := func(end int, match bool) {
			if end == done {
				return
			}
			switch {
			case how == removed && match:
			case done > 0 && (how == contiguous && match == previous ||
				how == mergedWithPrevious && match && !previous || how == mergedWithNext && previous && !match):
				words[len(words)-1] = t.slice(start, end)
			default:
				words, start = append(words, t.slice(done, end)), done
			}
			done, previous = end, match
		}
		p(t.s, func(from, to int) {
			part(from, invert)
			part(to, !invert)
		})
		part(len(t.s), invert)
		return words
	}
}

func (p *preTokenizerSpec) buildMetaspace() (preTokenizer, error) {
	scheme, err := p.metaspace()
	space, cut := literal(" "), split(literal(p.Replacement), mergedWithNext, false)
	return func(words []text, t text) []text {
		if strings.Contains(t.s, " ") {
			t = t.replace(space, p.Replacement)
		}
		if !strings.HasPrefix(t.s, p.Replacement) && (scheme == "always" || scheme == "first" && t.spans[0].Start == 0) {
			t = t.prepend(p.Replacement)
		}
		if valueOr(p.Split, true) {
			return cut(words, t)
		}
		return append(words, t)
	}, err
}

// byteLevel is the ByteLevel pre-tokenizer. It splits the text into words as GPT-2 does, and represents each byte as a
// printable rune.
func (p *preTokenizerSpec) byteLevel(words []text, t text) []text {
	if valueOr(p.AddPrefixSpace, true) && t.s[0] != ' ' {
		t = t.prepend(" ")
	}
	b := newBuilder(len(t.s) + len(t.s)/4)
	for i := range len(t.s) {
		b.addRune(byteRune(t.s[i]), t.spans[i])
	}
	mapped := b.text()
	if !valueOr(p.UseRegex, true) {
		return append(words, mapped)
	}
	for rest := t.s; rest != ""; {
		n := gpt2Word(rest)
		end := runePrefix(mapped.s, n)
		words = append(words, mapped.slice(0, end))
		rest, mapped = rest[n:], mapped.slice(end, len(mapped.s))
	}
	return words
}

// byteRune maps a byte to its character in GPT-2's byte-level alphabet. Printable bytes map to themselves, and the
// others map to consecutive code points from U+0100.
func byteRune(b byte) rune {
	switch {
	case b <= ' ':
		return 0x100 + rune(b)
	case 0x7F <= b && b <= 0xA0:
		return 0x121 + rune(b-0x7F)
	case b == 0xAD:
		return 0x143
	}
	return rune(b)
}

// runeByte is the inverse of byteRune.
func runeByte(r rune) (byte, bool) {
	b := byte(r)
	switch {
	case r == 0x143:
		b = 0xAD
	case r >= 0x121:
		b = byte(r - 0x121 + 0x7F)
	}
	return b, byteRune(b) == r
}
