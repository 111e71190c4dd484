// Package suggest finds the word that a user most likely meant, for the "did you mean" at the end of a message.
//
// A known word is a close match if its edit distance from the typed word is at most a third of the typed word's length,
// or 1 for short words. An edit inserts, removes or replaces a letter, or swaps two adjacent letters. At least one
// letter must remain unchanged. Case, spaces, underscores and hyphens are ignored.
//
// If no word is that close, a word also matches if one of the two is a prefix or an abbreviation of the other, as with
// "lr" and "learning_rate". Each comparison takes time proportional to the product of the two lengths.
package suggest

import (
	"fmt"
	"slices"
	"strings"
	"unicode"
)

// maxTyped is the length in bytes of the longest word for which edit distances are computed.
const maxTyped = 256

// DidYouMean returns `; did you mean "x"?`, where x is the known word that is closest to the given word. It returns ""
// if no known word is close.
func DidYouMean(word string, known []string) string {
	if near := Word(word, known); near != "" {
		return fmt.Sprintf("; did you mean %q?", near)
	}
	return ""
}

// DidYouMeanThen is like [DidYouMean], for a message that goes on with a clause. The clause must begin with an
// ASCII letter. It follows a suggestion as a new sentence, and otherwise follows a semicolon.
func DidYouMeanThen(word string, known []string, clause string) string {
	if question := DidYouMean(word, known); question != "" {
		return question + " " + strings.ToUpper(clause[:1]) + clause[1:]
	}
	return "; " + clause
}

// Word returns the known word that is closest to the given word, or "" if none is close. In a tie, the first word wins.
func Word(word string, known []string) string {
	word = fold(word)
	best, least := "", max(len(word)/3, 1)+1
	for _, k := range known {
		f := fold(k)
		// The edit distance is slow to compute for long texts. The difference in length is a lower bound on it, and
		// rules out most words.
		if len(word) > maxTyped || max(len(word)-len(f), len(f)-len(word)) >= least {
			continue
		}
		if d := distance(word, f); d < least && d < len(word) {
			best, least = k, d
		}
	}
	if best != "" || word == "" {
		return best
	}
	for _, k := range known {
		if f := fold(k); f != "" && (strings.HasPrefix(f, word) || strings.HasPrefix(word, f) || abbreviates(f, word) || abbreviates(word, f)) {
			return k
		}
	}
	return ""
}

// fold converts a word to lower case and removes its underscores, hyphens and spaces.
func fold(s string) string {
	return strings.Map(func(r rune) rune {
		if r == '_' || r == '-' || r == ' ' {
			return -1
		}
		return unicode.ToLower(r)
	}, s)
}

// abbreviates reports whether the first word is an abbreviation of the second. It must be a subsequence with at least
// two letters and the same first letter.
func abbreviates(short, long string) bool {
	if len(short) < 2 || len(long) < len(short) || short[0] != long[0] {
		return false
	}
	for i := 0; i < len(short); i++ {
		j := strings.IndexByte(long, short[i])
		if j < 0 {
			return false
		}
		long = long[j+1:]
	}
	return true
}

// distance returns the edit distance between two strings (optimal string alignment). An edit inserts, removes or
// replaces a letter, or swaps two adjacent letters.
func distance(a, b string) int {
	var before []int
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := 1; i <= len(a); i++ {
		next := make([]int, len(b)+1)
		next[0] = i
		for j := 1; j <= len(b); j++ {
			cost := 1
			if a[i-1] == b[j-1] {
				cost = 0
			}
			next[j] = min(row[j]+1, next[j-1]+1, row[j-1]+cost)
			if i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1] {
				next[j] = min(next[j], before[j-2]+1)
			}
		}
		before, row = row, next
	}
	return row[len(b)]
}

// Shortened joins up to eight words with commas, and appends the number of words that it left out.
func Shortened(words []string) string {
	const most = 8
	if len(words) > most {
		return fmt.Sprintf("%s and %d more", strings.Join(words[:most], ", "), len(words)-most)
	}
	return strings.Join(words, ", ")
}

// Hint returns the ending for a message about an unknown word. It suggests the closest known word, or lists all known
// words if none is close.
func Hint(word string, known []string) string {
	if near := DidYouMean(word, known); near != "" {
		return near
	}
	if len(known) == 0 {
		return "; there are none here"
	}
	return "; expected one of " + strings.Join(slices.Sorted(slices.Values(known)), ", ")
}
