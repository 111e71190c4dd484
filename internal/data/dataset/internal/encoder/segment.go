package encoder

import (
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
)

// These are the versions of the rules that split text into tokens. A model always uses the version with which its
// training text was split.
const (
	// FirstSplitter is the first version of the rules for splitting text into words. It applies to models that record
	// no version. Letters, digits and apostrophes form words, and any other character is a token of its own.
	FirstSplitter = 1
	// NewestSplitter is the latest version of the rules for splitting text. Unlike FirstSplitter, it normalizes Unicode
	// text, and keeps accents and emoji sequences together. The two versions split ASCII text in the same way.
	NewestSplitter = 2
)

// Splitter splits text into words or characters. A word is a run of letters, digits and apostrophes. Any other
// character except white space is a token of its own.
type Splitter struct {
	Chars, Lower bool
	Version      int
}

// Each calls f with the tokens of s, until f returns false.
func (t Splitter) Each(s string, f func(token string) bool) {
	if t.Lower {
		s = unicode15.ToLower(s)
	}
	if t.Version != FirstSplitter {
		s = normalize(s)
	}
	for s != "" {
		n := 1
		// When splitting into characters, an ASCII character is always one byte. Skip t.first for it, because that call
		// would take most of the time.
		if !t.Chars || !beginsWithASCII(s) {
			n = t.first(s)
		}
		if tok := s[:n]; (t.Chars || strings.TrimSpace(tok) != "") && !f(tok) {
			return
		}
		s = s[n:]
	}
}

// first returns the length in bytes of the first token of s.
func (t Splitter) first(s string) int {
	if t.Version != FirstSplitter {
		if !t.Chars {
			if n := word(s); n > 0 {
				return n
			}
		}
		return character(s)
	}
	r, n := utf8.DecodeRuneInString(s)
	if t.Chars || !inWord(r) {
		return n
	}
	if i := strings.IndexFunc(s, func(r rune) bool { return !inWord(r) }); i > 0 {
		return i
	}
	return len(s)
}

func inWord(r rune) bool { return unicode15.IsLetter(r) || unicode15.IsDigit(r) || r == '\'' }

// spaceless reports whether r belongs to a script that is written without spaces between words. Each such character is
// a token of its own, as in Unicode's word segmentation without a dictionary.
func spaceless(r rune) bool {
	return r >= 0x0e00 && unicode.In(r, unicode15.Han, unicode15.Hiragana, unicode15.Thai, unicode15.Lao, unicode15.Khmer, unicode15.Myanmar)
}

// normalize converts characters that have several encodings to one form. It composes accents with their letters (NFC),
// replaces a typographic apostrophe inside a word with an ASCII one, and replaces no-break spaces with ordinary spaces.
func normalize(s string) string {
	i := strings.IndexFunc(s, func(r rune) bool { return r >= utf8.RuneSelf })
	if i < 0 {
		return s
	}
	s = unicode15.NFC.String(s)
	if !strings.ContainsAny(s, "’\u00ad\ufeff\u00a0\u202f") {
		return s
	}
	var b strings.Builder
	var last rune
	for i, r := range s {
		switch r {
		case '\u00ad', '\ufeff': // Drop soft hyphens and zero-width no-break spaces, which only control line breaking.
			continue
		case '’':
			if next, _ := utf8.DecodeRuneInString(s[i+len("’"):]); inWord(last) && inWord(next) {
				r = '\''
			}
		case '\u00a0', '\u202f':
			r = ' '
		}
		b.WriteRune(r)
		last = r
	}
	return b.String()
}

// word returns the length of the word that s begins with, or 0.
func word(s string) int {
	i := 0
	for i < len(s) {
		c := s[i]
		if c < utf8.RuneSelf {
			if small := c | 0x20; (small < 'a' || small > 'z') && (c < '0' || c > '9') && c != '\'' {
				return i
			}
			i++
			continue
		}
		r, n := utf8.DecodeRuneInString(s[i:])
		if spaceless(r) || !inWord(r) && (i == 0 || !extends(r)) {
			return i
		}
		i += n
	}
	return i
}

// These characters combine with their neighbors into one visible character.
const (
	noJoiner  = '\u200c' // zero-width non-joiner
	joiner    = '\u200d'
	firstTone = '\U0001f3fb' // the range of emoji skin tone modifiers
	lastTone  = '\U0001f3ff'
	flagA     = '\U0001f1e6' // the range of regional indicators, a pair of which is a flag
	flagZ     = '\U0001f1ff'
)

// extends reports whether r modifies or joins the character before it, as an accent or an emoji skin tone does.
func extends(r rune) bool {
	return r >= 0x0300 && (unicode15.IsMark(r) || r == noJoiner || r == joiner || firstTone <= r && r <= lastTone)
}

// beginsWithASCII reports whether the first two bytes of s are ASCII, so that the first is a whole character.
func beginsWithASCII(s string) bool { return len(s) > 1 && s[0]|s[1] < utf8.RuneSelf }

// character returns the length in bytes of the first user-perceived character of s. That includes any accents, and all
// modifiers and joined parts of an emoji.
func character(s string) int {
	if beginsWithASCII(s) {
		return 1
	}
	first, i := utf8.DecodeRuneInString(s)
	for last := first; i < len(s); {
		r, n := utf8.DecodeRuneInString(s[i:])
		flag := i == len(string(first)) && flagA <= first && first <= flagZ && flagA <= r && r <= flagZ
		if !extends(r) && !flag && (last != joiner || r < 0x2000) {
			break
		}
		last = r
		i += n
	}
	return i
}
