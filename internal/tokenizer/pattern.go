package tokenizer

import (
	"fmt"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
)

// pattern searches s, and invokes the callback for each match from left to right. Matches are never empty and never
// overlap.
type pattern func(s string, match func(start, end int))

// These regular expressions from well-known tokenizers use lookahead, which package regexp does not support. Each one
// is implemented by a hand-written scanner instead.
const (
	gpt2Regex   = `'s|'t|'re|'ve|'m|'ll|'d| ?\p{L}+| ?\p{N}+| ?[^\s\p{L}\p{N}]+|\s+(?!\S)|\s+`
	llama3Regex = `(?i:'s|'t|'re|'ve|'m|'ll|'d)|[^\r\n\p{L}\p{N}]?\p{L}+|\p{N}{1,3}| ?[^\s\p{L}\p{N}]+[\r\n]*|\s*[\r\n]+|\s+(?!\S)|\s+`
	qwen2Regex  = `(?i:'s|'t|'re|'ve|'m|'ll|'d)|[^\r\n\p{L}\p{N}]?\p{L}+|\p{N}| ?[^\s\p{L}\p{N}]+[\r\n]*|\s*[\r\n]+|\s+(?!\S)|\s+`
	tekkenRegex = `[^\r\n\p{L}\p{N}]?[\p{Lu}\p{Lt}\p{Lm}\p{Lo}\p{M}]*[\p{Ll}\p{Lm}\p{Lo}\p{M}]+|` +
		`[^\r\n\p{L}\p{N}]?[\p{Lu}\p{Lt}\p{Lm}\p{Lo}\p{M}]+[\p{Ll}\p{Lm}\p{Lo}\p{M}]*|\p{N}| ?[^\s\p{L}\p{N}]+[\r\n/]*|\s*[\r\n]+|\s+(?!\S)|\s+`
	qwen35Regex = `(?i:'s|'t|'re|'ve|'m|'ll|'d)|[^\r\n\p{L}\p{N}]?[\p{L}\p{M}]+|\p{N}| ?[^\s\p{L}\p{M}\p{N}]+[\r\n]*|\s*[\r\n]+|\s+(?!\S)|\s+`
	o200kRegex  = `[^\r\n\p{L}\p{N}]?[\p{Lu}\p{Lt}\p{Lm}\p{Lo}\p{M}]*[\p{Ll}\p{Lm}\p{Lo}\p{M}]+(?i:'s|'t|'re|'ve|'m|'ll|'d)?|` +
		`[^\r\n\p{L}\p{N}]?[\p{Lu}\p{Lt}\p{Lm}\p{Lo}\p{M}]+[\p{Ll}\p{Lm}\p{Lo}\p{M}]*(?i:'s|'t|'re|'ve|'m|'ll|'d)?|` +
		`\p{N}{1,3}| ?[^\s\p{L}\p{N}]+[\r\n/]*|\s*[\r\n]+|\s+(?!\S)|\s+`
)

// unportable matches regular expression syntax that has a different meaning in package regexp than in Oniguruma, the
// engine that Hugging Face tokenizers uses. Patterns with such syntax are rejected.
var unportable = regexp.MustCompile(`\\[sSwWdDbB]|(^|[^[\\])[$^]|\[:|&&|\(\?[a-z]`)

// patternSpec is a pattern in tokenizer.json.
type patternSpec struct{ String, Regex string }

func (p patternSpec) compile() (pattern, error) {
	switch {
	case p.String != "":
		return literal(p.String), nil
	case p.Regex == gpt2Regex:
		return scanner(gpt2Word), nil
	case p.Regex == llama3Regex:
		return scanner(func(s string) int { return llama3Word(s, 3, unicode15.IsLetter) }), nil
	case p.Regex == qwen2Regex:
		return scanner(func(s string) int { return llama3Word(s, 1, unicode15.IsLetter) }), nil
	case p.Regex == qwen35Regex:
		return scanner(qwen35Word), nil
	case p.Regex == o200kRegex:
		return scanner(o200kWord), nil
	case p.Regex == tekkenRegex:
		return scanner(tekkenWord), nil
	}
	re, err := unicode15.Compile(p.Regex)
	if err != nil || unportable.MatchString(p.Regex) || re.MatchString("") {
		return nil, fmt.Errorf("the regular expression `%s` is not supported", p.Regex)
	}
	return func(s string, match func(start, end int)) {
		for _, m := range re.FindAllStringIndex(s, -1) {
			if m[0] < m[1] {
				match(m[0], m[1])
			}
		}
	}, nil
}

// scanner builds a pattern from a matching function. That function returns the length of the match at the start of its
// argument, or 0 if there is no match.
func scanner(length func(s string) int) pattern {
	return func(s string, match func(start, end int)) {
		for i := 0; i < len(s); {
			n := length(s[i:])
			if n > 0 {
				match(i, i+n)
			} else {
				_, n = utf8.DecodeRuneInString(s[i:])
			}
			i += n
		}
	}
}

func literal(want string) pattern {
	return scanner(func(s string) int { return len(s) - len(strings.TrimPrefix(s, want)) })
}

// eachRune returns a pattern that matches each single rune that satisfies the given predicate.
func eachRune(class func(rune) bool) pattern {
	return scanner(func(s string) int {
		if r, n := utf8.DecodeRuneInString(s); class(r) {
			return n
		}
		return 0
	})
}

// wordOrSymbols returns the length of the match of \w+|[^\w\s]+ at the start of s.
func wordOrSymbols(s string) int {
	return max(run(s, isWord), run(s, func(r rune) bool { return !isWord(r) && !unicode.IsSpace(r) }))
}

func isSymbol(r rune) bool {
	return !unicode15.IsLetter(r) && !unicode15.IsNumber(r) && !unicode.IsSpace(r)
}
func isNewline(r rune) bool { return r == '\r' || r == '\n' }

// gpt2Word returns the length of the match of gpt2Regex at the start of s.
func gpt2Word(s string) int {
	if n := contraction(s, func(a, b string) bool { return a == b }); n > 0 {
		return n
	}
	rest := strings.TrimPrefix(s, " ")
	if n := max(run(rest, unicode15.IsLetter), run(rest, unicode15.IsNumber), run(rest, isSymbol)); n > 0 {
		return len(s) - len(rest) + n
	}
	return spaces(s)
}

// llama3Word returns the length of the match of llama3Regex at the start of s. The parameters adapt it to similar
// expressions: maxDigits is the maximum number of digits in one match, and isLetter defines what counts as a letter.
func llama3Word(s string, maxDigits int, isLetter func(rune) bool) int {
	if n := contraction(s, unicode15.EqualFold); n > 0 {
		return n
	}
	first, size := utf8.DecodeRuneInString(s)
	if unicode15.IsNumber(first) {
		return run(s[:runePrefix(s, maxDigits)], unicode15.IsNumber)
	}
	if !isNewline(first) {
		if n := run(s[size:], isLetter); n > 0 || isLetter(first) {
			return size + n
		}
	}
	return symbolsOrSpaces(s, func(r rune) bool { return isSymbol(r) && !isLetter(r) }, isNewline)
}

// qwen35Word returns the length of the match of qwen35Regex at the start of s. That expression treats combining marks
// as letters.
func qwen35Word(s string) int {
	return llama3Word(s, 1, func(r rune) bool { return unicode15.IsLetter(r) || unicode15.IsMark(r) })
}

// tekkenWord returns the length of the match of tekkenRegex at the start of s. Mistral's newer models use that
// expression.
func tekkenWord(s string) int {
	if n := casedWord(s); n > 0 {
		return n
	}
	return digitsOrSymbols(s, 1)
}

// o200kWord returns the length of the match of o200kRegex at the start of s. Phi-4-mini uses that expression.
func o200kWord(s string) int {
	n := casedWord(s)
	if n == 0 {
		return digitsOrSymbols(s, 3)
	}
	if n < len(s) {
		n += contraction(s[n:], unicode15.EqualFold)
	}
	return n
}

// casedWord returns the length of the word at the start of s, or 0 if there is none. The word ends where a capital
// follows a lowercase letter, so "camelCase" is two words.
func casedWord(s string) int {
	first, prefix := utf8.DecodeRuneInString(s)
	if unicode15.IsNumber(first) {
		return 0
	}
	if isNewline(first) || unicode15.IsLetter(first) {
		prefix = 0
	}
	capitals := prefix + run(s[prefix:], mayBeUpper)
	if n := run(s[capitals:], mayBeLower); n > 0 {
		return capitals + n
	}
	if n := len(strings.TrimRightFunc(s[:capitals], func(r rune) bool { return !mayBeLower(r) })); n > 0 {
		return n
	}
	if capitals > prefix {
		return capitals
	}
	return 0
}

// digitsOrSymbols implements the alternatives of tekkenRegex and o200kRegex that match digits, symbols or spaces
// instead of a word. It returns the length of the match at the start of s.
func digitsOrSymbols(s string, maxDigits int) int {
	if n := run(s[:runePrefix(s, maxDigits)], unicode15.IsNumber); n > 0 {
		return n
	}
	return symbolsOrSpaces(s, isSymbol, func(r rune) bool { return isNewline(r) || r == '/' })
}

// mayBeUpper reports whether r can be in the uppercase part of a word. Combining marks and letters without case count
// as both uppercase and lowercase.
func mayBeUpper(r rune) bool {
	return unicode15.IsLetter(r) && !unicode15.IsLower(r) || unicode15.IsMark(r)
}
func mayBeLower(r rune) bool {
	return unicode15.IsLetter(r) && !unicode15.IsUpper(r) && !unicode15.IsTitle(r) || unicode15.IsMark(r)
}

// symbolsOrSpaces matches a run of symbols or of white space at the start of s, and returns its length. It implements
// the regular expression ` ?[symbol]+[trailing]*|\s*[\r\n]+|\s+(?!\S)|\s+`, in which the arguments symbol and trailing
// define the two character classes.
func symbolsOrSpaces(s string, symbol, trailing func(rune) bool) int {
	rest := strings.TrimPrefix(s, " ")
	if n := run(rest, symbol); n > 0 {
		return len(s) - len(rest) + n + run(rest[n:], trailing)
	}
	if last := strings.LastIndexAny(s[:run(s, unicode.IsSpace)], "\r\n"); last >= 0 {
		return last + 1
	}
	return spaces(s)
}

func contraction(s string, equal func(a, b string) bool) int {
	if s[0] != '\'' {
		return 0
	}
	for _, c := range [...]string{"'s", "'t", "'re", "'ve", "'m", "'ll", "'d"} {
		if n := runePrefix(s, len(c)); equal(s[:n], c) {
			return n
		}
	}
	return 0
}

// spaces returns the length of the match of \s+(?!\S)|\s+ at the start of s. If more text follows a run of several
// spaces, the last space is left to become part of the next word.
func spaces(s string) int {
	n := run(s, unicode.IsSpace)
	if _, last := utf8.DecodeLastRuneInString(s[:n]); last < n && n < len(s) {
		return n - last
	}
	return n
}

// runePrefix returns the length in bytes of the first n runes of s.
func runePrefix(s string, n int) int {
	for i := range s {
		n--
		if n < 0 {
			return i
		}
	}
	return len(s)
}
