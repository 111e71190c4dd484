package cell

import (
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
)

// Visible returns one spelling for all that look alike: with ordinary spaces, without zero-width
// characters, in Unicode NFC, and with full-width and half-width forms folded. Splits
// depend on Canonical, which therefore cannot take its place.
func Visible(word string) string {
	if strings.IndexFunc(word, func(r rune) bool { return r >= utf8.RuneSelf }) < 0 {
		return word
	}
	return unicode15.NFC.String(unicode15.FoldWidth(strings.Map(func(r rune) rune {
		switch {
		case unicode.Is(unicode15.Zs, r):
			return ' '
		case strings.ContainsRune("\u00ad\u200b\u200e\u200f\u2060\ufeff", r):
			return -1
		}
		return r
	}, word)))
}

// FoldCase returns one of the spellings that are equal to a word under case folding and normalization.
func FoldCase(word string) string {
	return strings.Map(func(r rune) rune {
		least := r
		for other := unicode15.SimpleFold(r); other != r; other = unicode15.SimpleFold(other) {
			least = min(least, other)
		}
		return least
	}, unicode15.NFC.String(word))
}

// Fold is FoldCase without spaces.
func Fold(word string) string { return FoldCase(strings.Join(strings.Fields(Visible(word)), "")) }

// Similar finds words by a folded spelling.
type Similar struct {
	fold   func(string) string
	places map[string]int // -1 if several words fold alike
}

// NewSimilar indexes words by their folded spelling.
func NewSimilar(words []string, fold func(string) string) *Similar {
	s := &Similar{fold, make(map[string]int, len(words))}
	for at, word := range words {
		key := fold(word)
		if _, again := s.places[key]; again || key == "" {
			at = -1
		}
		s.places[key] = at
	}
	return s
}

// Find returns the place of the only word that folds like this one, or -1.
func (s *Similar) Find(word string) int {
	if at, found := s.places[s.fold(word)]; found {
		return at
	}
	return -1
}

// Canonical returns what a word is compared by: 1.0 means 1, as in a column of numbers, an accent
// may be stored with its letter or by itself, and letters may be as wide as Chinese ones.
func Canonical(word string) string {
	if strings.IndexFunc(word, func(r rune) bool { return r >= utf8.RuneSelf }) >= 0 {
		word = unicode15.NFC.String(unicode15.FoldWidth(strings.ReplaceAll(word, "\u00a0", " ")))
	}
	whole, zeros, ok := strings.Cut(word, ".")
	if ok && zeros != "" && strings.Trim(zeros, "0") == "" && whole != "" && strings.Trim(whole, "0123456789") == "" {
		return whole
	}
	return word
}

// Key returns what categories and the names of series are compared by.
func Key(word string) string { return Canonical(Visible(word)) }
