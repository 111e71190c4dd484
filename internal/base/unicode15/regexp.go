package unicode15

import (
	"regexp"
	"regexp/syntax"
	"strconv"
	"strings"
	"sync"
	"unicode"
)

// These patterns tokenize a regular expression. Outside brackets, patternToken finds quoted text, Unicode classes,
// other escapes and an opening bracket. Inside brackets, bracketToken finds classes, escapes and the closing bracket.
var (
	patternToken = regexp.MustCompile(`(?s)\\Q.*?(?:\\E|$)|\\[pP](?:\{.*?\}|.)|\\.|\[\^?\]?`)
	bracketToken = regexp.MustCompile(`(?s)\[:\^?[a-z]+:\]|\\[pP](?:\{.*?\}|.)|\\.|\]`)
)

// Compile is regexp.Compile with the character classes of Unicode 15.0. It expands classes such as \pL and \p{Han} into
// explicit ranges, so matching is just as fast. The flag (?i) still uses the toolchain's case tables, so use it only
// for Latin-1.
func Compile(pattern string) (*regexp.Regexp, error) {
	if _, err := syntax.Parse(pattern, syntax.Perl); err != nil {
		return nil, err
	}

	var out []byte
	for tokens := patternToken; ; {
		at := tokens.FindStringIndex(pattern)
		if at == nil {
			return regexp.Compile(string(out) + pattern)
		}
		token := pattern[at[0]:at[1]]
		out, pattern = append(out, pattern[:at[0]]...), pattern[at[1]:]

		switch {
		case token[0] == '[':
			tokens = bracketToken
		case token[0] == ']':
			tokens = patternToken
		case token[1] == 'p' || token[1] == 'P':
			ranges := expandClass(token, tokens == bracketToken)
			if ranges == "" {
				return nil, &syntax.Error{Code: syntax.ErrInvalidCharRange, Expr: token}
			}
			token = ranges
		}
		out = append(out, token...)
	}
}

// CompileOnce returns a function that compiles a constant pattern at its first call, and panics if the pattern is
// invalid. Expanding the classes of all such patterns in advance would add milliseconds to the program's startup.
func CompileOnce(pattern string) func() *regexp.Regexp {
	return sync.OnceValue(func() *regexp.Regexp {
		re, err := Compile(pattern)
		if err != nil {
			panic(err)
		}
		return re
	})
}

// expandClass returns the explicit character ranges for a Unicode class such as \pL or \P{^Han}, or "" if the class is
// unknown.
func expandClass(token string, inBrackets bool) string {
	name, caret := strings.CutPrefix(strings.Trim(token[2:], "{}"), "^")
	negated := caret != (token[1] == 'P')

	name = ToLower(strings.NewReplacer("_", "", "-", "", " ", "").Replace(name))
	switch name {
	case "any", "ascii":
		return token
	case "assigned":
		name, negated = "cn", !negated
	}

	switch table := class(name); {
	case table == nil:
		return ""
	case inBrackets:
		return rangesOf(table, negated)
	case negated:
		return "[^" + rangesOf(table, false) + "]"
	default:
		return "[" + rangesOf(table, false) + "]"
	}
}

// rangesOf formats a range table, or its complement, as the content of a bracket expression in a regular expression.
func rangesOf(table *unicode.RangeTable, complement bool) string {
	var bounds []int64 // the start and the exclusive end of each range
	add := func(lo, hi, stride int64) {
		if stride == 1 {
			bounds = append(bounds, lo, hi+1)
			return
		}
		for r := lo; r <= hi; r += stride {
			bounds = append(bounds, r, r+1)
		}
	}
	for _, r := range table.R16 {
		add(int64(r.Lo), int64(r.Hi), int64(r.Stride))
	}
	for _, r := range table.R32 {
		add(int64(r.Lo), int64(r.Hi), int64(r.Stride))
	}
	if complement {
		bounds = append(append([]int64{0}, bounds...), unicode.MaxRune+1)
	}

	var out []byte
	for i := 0; i < len(bounds); i += 2 {
		if lo, hi := bounds[i], bounds[i+1]-1; lo <= hi {
			out = strconv.AppendInt(append(out, `\x{`...), lo, 16)
			out = strconv.AppendInt(append(out, `}-\x{`...), hi, 16)
			out = append(out, '}')
		}
	}
	return string(out)
}
