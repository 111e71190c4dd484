package textfile

import (
	"bufio"
	"errors"
	"io"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"

	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
)

// westernLetters lists the lowercase non-ASCII letters of Western European languages. If text in a different encoding
// is wrongly decoded as windows-1252, it contains letters outside this list, or implausibly many from it. It is
// therefore not mistaken for Western European text.
const westernLetters = "àáâãäåæçèéêëìíîïñòóôõöøùúûüœß"

// survey collects statistics about a file, to distinguish windows-1252 from other encodings that are not UTF-8.
type survey struct {
	// valid counts the valid multi-byte UTF-8 characters, and invalid counts the bytes that are not valid UTF-8.
	valid, invalid int
	// These fields count the non-ASCII letters (letters) and the ASCII letters (plain). They cover only the words that
	// have at least one non-ASCII letter.
	letters, plain int
	implausible    bool // implausible is true if the file contains something that Western European text would not.

	word  struct{ letters, plain int }
	last  rune // last is the previous character.
	ended bool // ended is true if the previous character was a sign that must end a word, such as ”.
}

// read consumes the whole file, and updates the statistics.
func (s *survey) read(r *bufio.Reader) error {
	for {
		c, n, err := r.ReadRune()
		switch {
		case errors.Is(err, io.EOF):
			s.see('\n')
			return nil
		case err != nil:
			return err
		case c == utf8.RuneError && n == 1:
			s.invalid++
		case n > 1:
			s.valid++
		}
		if err := r.UnreadRune(); err != nil {
			return err
		}
		for range n {
			b, err := r.ReadByte()
			if err != nil {
				return err
			}
			s.see(charmap.Windows1252.DecodeByte(b))
		}
	}
}

// see updates the statistics with the next character, decoded as windows-1252.
func (s *survey) see(c rune) {
	small := unicode15.LowerRune(c)
	plain, letter := 'a' <= small && small <= 'z', strings.ContainsRune(westernLetters, small)
	within := unicode15.IsLetter(s.last)
	switch {
	case plain || letter:
		// A non-ASCII capital after a lowercase letter is implausible.
		capital := letter && c != small && unicode15.IsLower(s.last)
		s.implausible = s.implausible || s.ended || capital
	case unicode15.IsLetter(c) || c >= utf8.RuneSelf && unicode.IsControl(c):
		s.implausible = true
	case within && c >= utf8.RuneSelf && !strings.ContainsRune("’´·–—\u00a0"+endSigns, c):
		s.implausible = true
	}
	// In Portuguese, õ occurs only before e. Anywhere else it is probably a misread Hungarian ő.
	s.implausible = s.implausible || s.last == 'õ' && small != 'e'
	s.ended = within && strings.ContainsRune(endSigns, c)
	s.last = c
	switch {
	case plain:
		s.word.plain++
	case letter:
		s.word.letters++
	default:
		if s.word.letters > 0 {
			s.letters += s.word.letters
			s.plain += s.word.plain
		}
		s.word.letters, s.word.plain = 0, 0
	}
}

// endSigns lists the symbols that may directly follow a word, but do not occur within one.
const endSigns = "”“»«…°²³®™€"

// western reports whether the file is clearly Western European text in windows-1252.
func (s *survey) western() bool { return !s.implausible && s.letters <= s.plain }
