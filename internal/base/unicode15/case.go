package unicode15

import (
	"strings"
	"unicode"
	"unicode/utf8"
)

// caseRange maps the runes lo to hi to upper and to lower case, by adding a delta. The delta unicode.UpperLower
// means that the two cases alternate.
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

// LowerRune replaces unicode.ToLower.
func LowerRune(r rune) rune {
	if r > unicode.MaxASCII {
		return toCase(unicode.LowerCase, r)
	}
	if 'A' <= r && r <= 'Z' {
		r += 'a' - 'A'
	}
	return r
}

// UpperRune replaces unicode.ToUpper.
func UpperRune(r rune) rune { return toCase(unicode.UpperCase, r) }

// SimpleFold replaces unicode.SimpleFold: it returns the next rune in the cycle of those that equal r under case folding.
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

// ToLower replaces strings.ToLower.
func ToLower(s string) string {
	if isASCII(s) {
		return strings.ToLower(s)
	}
	return strings.Map(LowerRune, s)
}

// ToUpper replaces strings.ToUpper.
func ToUpper(s string) string {
	if isASCII(s) {
		return strings.ToUpper(s)
	}
	return strings.Map(UpperRune, s)
}

// EqualFold replaces strings.EqualFold. It is fastest if b is ASCII.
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
