// Package unicode15 classifies, folds and normalizes text according to Unicode 15.0. It gives the same results as Go
// 1.26, whichever Go version builds it.
//
// The standard library and golang.org/x/text follow the Unicode version of the toolchain, so an unassigned character
// may later become a letter or a mark. That would change words, tokens and categories, and with them the model file.
// Code that reads data must therefore use this package, which a test in internal/testing/arch enforces.
//
// White space, control characters and the rest of Latin-1 are left to the standard library, so strings.Fields and
// strings.TrimSpace are safe to use. Package selftest checks their results. Any other rune costs a binary search, as it
// does in the standard library.
package unicode15

import (
	"strconv"
	"strings"
	"unicode"
)

// IsLetter reports whether r is in the category L.
func IsLetter(r rune) bool {
	if r <= unicode.MaxLatin1 {
		return unicode.IsLetter(r)
	}
	return unicode.Is(L, r)
}

// IsUpper reports whether r is in the category Lu.
func IsUpper(r rune) bool {
	if r <= unicode.MaxLatin1 {
		return unicode.IsUpper(r)
	}
	return unicode.Is(Lu, r)
}

// IsLower reports whether r is in the category Ll.
func IsLower(r rune) bool {
	if r <= unicode.MaxLatin1 {
		return unicode.IsLower(r)
	}
	return unicode.Is(Ll, r)
}

// IsTitle reports whether r is in the category Lt.
func IsTitle(r rune) bool {
	if r <= unicode.MaxLatin1 {
		return unicode.IsTitle(r)
	}
	return unicode.Is(Lt, r)
}

// IsDigit reports whether r is in the category Nd.
func IsDigit(r rune) bool {
	if r <= unicode.MaxLatin1 {
		return unicode.IsDigit(r)
	}
	return unicode.Is(Nd, r)
}

// IsNumber reports whether r is in the category N.
func IsNumber(r rune) bool {
	if r <= unicode.MaxLatin1 {
		return unicode.IsNumber(r)
	}
	return unicode.Is(N, r)
}

// IsMark reports whether r is in the category M.
func IsMark(r rune) bool {
	if r <= unicode.MaxLatin1 {
		return unicode.IsMark(r)
	}
	return unicode.Is(M, r)
}

// IsPunct reports whether r is in the category P.
func IsPunct(r rune) bool {
	if r <= unicode.MaxLatin1 {
		return unicode.IsPunct(r)
	}
	return unicode.Is(P, r)
}

// IsSymbol reports whether r is in the category S.
func IsSymbol(r rune) bool {
	if r <= unicode.MaxLatin1 {
		return unicode.IsSymbol(r)
	}
	return unicode.Is(S, r)
}

// IsPrint reports whether r is a letter, mark, number, punctuation, symbol or the ASCII space.
func IsPrint(r rune) bool {
	if r <= unicode.MaxLatin1 {
		return unicode.IsPrint(r)
	}
	return unicode.In(r, L, M, N, P, S)
}

// Quote is like strconv.Quote, but also escapes the runes that are not printable in Unicode 15.0. Use it wherever the
// result is stored.
func Quote(s string) string {
	quoted := strconv.Quote(s)
	if isASCII(quoted) {
		return quoted
	}

	var out strings.Builder
	for _, r := range quoted {
		if IsPrint(r) {
			out.WriteRune(r)
		} else {
			out.WriteString(strings.Trim(strconv.QuoteRuneToASCII(r), "'"))
		}
	}
	return out.String()
}

func isASCII(s string) bool {
	for i := range len(s) {
		if s[i] > unicode.MaxASCII {
			return false
		}
	}
	return true
}
