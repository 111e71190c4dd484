package textfile

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/htmlindex"
	encodings "golang.org/x/text/encoding/unicode"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
)

// The encodings that are recognized.
const (
	UTF8        = "utf-8"
	UTF16       = "utf-16"
	Windows1252 = "windows-1252"
)

// bufferSize is the number of bytes that are read ahead.
const bufferSize = 1 << 16

// Text is the text of a file in UTF-8, without a byte-order mark.
type Text struct {
	*bufio.Reader
	raw      *bufio.Reader
	open     func() (*bufio.Reader, error)
	encoding string
	decoded  io.Reader // what follows, once the encoding is known
}

// NewText returns the text of a file from its beginning. The encoding is that of name,
// or is recognized if name is ""; a byte-order mark overrules both. open returns the
// file's bytes from the beginning; it is called again if an encoding other than UTF-8
// has to be recognized.
func NewText(open func() (*bufio.Reader, error), name string) (*Text, error) {
	raw, err := open()
	if err != nil {
		return nil, err
	}
	t := &Text{raw: raw, open: open}
	if err := t.begin(name); err != nil {
		return nil, err
	}
	t.Reader = raw
	if t.decoded != raw {
		t.Reader = bufio.NewReaderSize(source{t}, bufferSize)
	}
	return t, nil
}

// Encoding returns the encoding of what was read. It is "" if the bytes are not UTF-8
// and it is not certain what they are; they are then passed on unchanged.
func (t *Text) Encoding() string { return t.encoding }

// CheckEncoding returns an error if no encoding has this name.
func CheckEncoding(name string) error {
	if _, err := htmlindex.Get(name); err != nil {
		return fmt.Errorf("unknown encoding %q; expected utf-8, utf-16, windows-1252, iso-8859-2, shift_jis or another name of the WHATWG", name)
	}
	return nil
}

// Readings lists what some encodings make of bytes that are not UTF-8, for a person to
// choose from: each with the setting that selects it.
func Readings(field string) string {
	var out []string
	seen := map[string]bool{}
	for _, name := range []string{"windows-1250", "windows-1251", "windows-1252", "shift_jis", "gbk"} {
		e, err := htmlindex.Get(name)
		if err != nil {
			continue
		}
		s, err := e.NewDecoder().String(field)
		if err != nil || seen[s] || strings.ContainsFunc(s, func(r rune) bool { return r == utf8.RuneError || unicode.IsControl(r) }) {
			continue
		}
		seen[s] = true
		out = append(out, fmt.Sprintf("%s for %q", remedy.Set("data.encoding", name), s))
	}
	return strings.Join(out, ", ")
}

// begin looks at the first bytes.
func (t *Text) begin(name string) error {
	head, _ := t.raw.Peek(1 << 10) // a shorter file is not an error
	switch {
	case bytes.HasPrefix(head, []byte("\xef\xbb\xbf")):
		_, err := t.raw.Discard(3)
		t.encoding, t.decoded = UTF8, t.raw
		return err
	case bytes.HasPrefix(head, []byte("\xff\xfe")), bytes.HasPrefix(head, []byte("\xfe\xff")):
		t.decode(UTF16, encodings.UTF16(encodings.LittleEndian, encodings.UseBOM))
	case name != "":
		e, err := htmlindex.Get(name)
		if err != nil {
			return CheckEncoding(name)
		}
		if t.encoding, err = htmlindex.Name(e); err != nil || t.encoding != UTF8 {
			t.decode(name, e)
		} else {
			t.decoded = t.raw
		}
	case zeros(head, 1) && !zeros(head, 0):
		t.decode(UTF16, encodings.UTF16(encodings.LittleEndian, encodings.IgnoreBOM))
	case zeros(head, 0) && !zeros(head, 1):
		t.decode(UTF16, encodings.UTF16(encodings.BigEndian, encodings.IgnoreBOM))
	default:
		t.encoding = UTF8 // as far as one can see
	}
	return nil
}

func (t *Text) decode(name string, e encoding.Encoding) {
	t.encoding, t.decoded = name, e.NewDecoder().Reader(t.raw)
}

// zeros reports whether most bytes at even (0) or odd (1) places are zero, as in text
// of UTF-16.
func zeros(head []byte, odd int) bool {
	n := 0
	for i := odd; i < len(head); i += 2 {
		if head[i] == 0 {
			n++
		}
	}
	return len(head) >= 4 && 4*n > len(head)
}

// source feeds Text.Reader while the encoding may still change.
type source struct{ t *Text }

// Read passes ASCII on and decides about the encoding at the first other byte.
func (s source) Read(p []byte) (int, error) {
	t := s.t
	if t.decoded != nil {
		return t.decoded.Read(p)
	}
	head, err := t.raw.Peek(min(len(p), t.raw.Size()))
	if len(head) == 0 {
		return 0, err
	}
	n := ascii(head)
	if n == 0 {
		if err := t.decide(); err != nil {
			return 0, err
		}
		return t.decoded.Read(p)
	}
	copy(p, head[:n])
	return t.raw.Discard(n)
}

// decide chooses the encoding; the next byte is not ASCII.
func (t *Text) decide() error {
	t.decoded = t.raw
	head, _ := t.raw.Peek(utf8.UTFMax) // a shorter rest is not an error
	if r, _ := utf8.DecodeRune(head); r != utf8.RuneError {
		return nil
	}
	again, err := t.open()
	if err != nil {
		return err
	}
	var s survey
	if err := s.read(again); err != nil {
		return err
	}
	switch {
	case s.valid >= s.invalid: // UTF-8 with a stray byte
	case s.western():
		t.decode(Windows1252, charmap.Windows1252)
	default:
		t.encoding = ""
	}
	return nil
}

// ascii returns the number of ASCII bytes at the beginning of b.
func ascii(b []byte) int {
	i := 0
	for ; i+32 <= len(b); i += 32 {
		le := binary.LittleEndian
		if b := b[i : i+32]; (le.Uint64(b)|le.Uint64(b[8:])|le.Uint64(b[16:])|le.Uint64(b[24:]))&highBits != 0 {
			break
		}
	}
	for i < len(b) && b[i] < utf8.RuneSelf {
		i++
	}
	return i
}
