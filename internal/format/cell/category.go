package cell

import (
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
)

// Visible normalizes a word so that spellings which look alike become equal. It converts all spaces to ordinary spaces,
// removes zero-width characters, folds full-width and half-width forms, and applies Unicode NFC.
//
// These rules are not part of [Canonical], the other normalization of words, because dataset splits depend on that
// function and it must not change.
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

// FoldCase returns a key that is the same for all spellings of a word that differ only in case or Unicode
// normalization.
func FoldCase(word string) string {
	return strings.Map(func(r rune) rune {
		least := r
		for other := unicode15.SimpleFold(r); other != r; other = unicode15.SimpleFold(other) {
			least = min(least, other)
		}
		return least
	}, unicode15.NFC.String(word))
}

// Fold is like FoldCase, but also ignores spaces and invisible characters.
func Fold(word string) string { return FoldCase(strings.Join(strings.Fields(Visible(word)), "")) }

// Similar is an index that looks words up by a normalized spelling, for example regardless of case.
type Similar struct {
	fold func(string) string
	// places maps a normalized spelling to the word's index, or to -1 if several words have that spelling.
	places map[string]int
}

// NewSimilar builds an index of the words, using fold to normalize their spelling.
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

// Find returns the index of the word that has the same normalized spelling as the argument. It returns -1 if no word or
// more than one word matches.
func (s *Similar) Find(word string) int {
	if at, found := s.places[s.fold(word)]; found {
		return at
	}
	return -1
}

// Canonical returns the form in which words are compared. It turns 1.0 into 1, as a numeric column would. It also
// composes accents with their letters (NFC), and folds full-width characters to their ordinary forms.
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

// Key returns the normalized form in which categories and the names of time series are compared.
func Key(word string) string { return Canonical(Visible(word)) }
