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

// westernLetters are the letters beyond ASCII of the languages of Western Europe, small
// ones. The encodings of other languages have letters of their own at these places or
// use further ones, so their texts do not pass for Western ones.
const westernLetters = "àáâãäåæçèéêëìíîïñòóôõöøùúûüœß"

// survey collects what tells windows-1252 from other encodings that are not UTF-8.
type survey struct {
	valid, invalid int  // characters beyond ASCII that are UTF-8, and bytes that are not
	letters, plain int  // of words with letters beyond ASCII: those, and the ASCII ones
	odd            bool // something no Western text has

	word  struct{ letters, plain int }
	last  rune // the character before
	ended bool // by a sign that ends words, such as ”
}

// read reads all of r.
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

// see takes the next character as windows-1252 reads it.
func (s *survey) see(c rune) {
	small := unicode15.LowerRune(c)
	plain, letter := 'a' <= small && small <= 'z', strings.ContainsRune(westernLetters, small)
	within := unicode15.IsLetter(s.last)
	switch {
	case plain || letter:
		capital := letter && c != small && unicode15.IsLower(s.last) // KÖln
		s.odd = s.odd || s.ended || capital
	case unicode15.IsLetter(c) || c >= utf8.RuneSelf && unicode.IsControl(c):
		s.odd = true
	case within && c >= utf8.RuneSelf && !strings.ContainsRune("’´·–—\u00a0"+endSigns, c):
		s.odd = true
	}
	// Portuguese has õ only before e; elsewhere it is the ő of Hungarian.
	s.odd = s.odd || s.last == 'õ' && small != 'e'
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

// endSigns may stand behind a word, but not within one.
const endSigns = "”“»«…°²³®™€"

// western reports whether the text is one of a Western European language beyond doubt.
func (s *survey) western() bool { return !s.odd && s.letters <= s.plain }
