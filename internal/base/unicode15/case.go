package unicode15

import (
	"strings"
	"unicode"
	"unicode/utf8"
)

// caseRange describes the case mapping of the runes from lo to hi. Adding delta[0] gives upper case, and adding
// delta[1] gives lower case. The special delta unicode.UpperLower means that upper-case and lower-case letters
// alternate in the range.
type caseRange struct {
	lo, hi rune
	delta  [2]rune
}

// toCase maps r to unicode.UpperCase or unicode.LowerCase.
func toCase(which, r rune) rune {
	for lo, hi := 0, len(caseRanges); lo < hi; {
		middle := (lo + hi) >> 1
		switch c := &caseRanges[middle]; {
		case r < c.lo:
			hi = middle
		case r > c.hi:
			lo = middle + 1
		case c.delta[which] == unicode.UpperLower:
			return c.lo + (r-c.lo)&^1 + which
		default:
			return r + c.delta[which]
		}
	}
	return r
}

// LowerRune is unicode.ToLower with the tables of Unicode 15.0.
func LowerRune(r rune) rune {
	if r > unicode.MaxASCII {
		return toCase(unicode.LowerCase, r)
	}
	if 'A' <= r && r <= 'Z' {
		r += 'a' - 'A'
	}
	return r
}

// UpperRune is unicode.ToUpper with the tables of Unicode 15.0.
func UpperRune(r rune) rune { return toCase(unicode.UpperCase, r) }

// SimpleFold is unicode.SimpleFold with the tables of Unicode 15.0. It cycles through the runes that are equivalent
// under case folding.
func SimpleFold(r rune) rune {
	if r <= unicode.MaxASCII {
		return unicode.SimpleFold(r)
	}
	if next := irregularFold(r); next != 0 {
		return next
	}
	if lower := LowerRune(r); lower != r {
		return lower
	}
	return UpperRune(r)
}

// ToLower is strings.ToLower with the tables of Unicode 15.0.
func ToLower(s string) string {
	if isASCII(s) {
		return strings.ToLower(s)
	}
	return strings.Map(LowerRune, s)
}

// ToUpper is strings.ToUpper with the tables of Unicode 15.0.
func ToUpper(s string) string {
	if isASCII(s) {
		return strings.ToUpper(s)
	}
	return strings.Map(UpperRune, s)
}

// EqualFold is strings.EqualFold with the tables of Unicode 15.0. It is fastest if the second string is ASCII.
func EqualFold(a, b string) bool {
	if isASCII(b) {
		return strings.EqualFold(a, b)
	}

	for _, r := range a {
		other, size := utf8.DecodeRuneInString(b)
		if size == 0 || !foldsTo(r, other) {
			return false
		}
		b = b[size:]
	}
	return b == ""
}

func foldsTo(r, other rune) bool {
	next := SimpleFold(r)
	for next != r && next != other {
		next = SimpleFold(next)
	}
	return next == other
}
