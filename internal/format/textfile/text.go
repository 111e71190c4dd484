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

// These are the encodings that Text detects automatically.
const (
	UTF8        = "utf-8"
	UTF16       = "utf-16"
	Windows1252 = "windows-1252"
)

// bufferSize is the number of bytes that are read ahead.
const bufferSize = 1 << 16

// Text is a reader that decodes a file to UTF-8, and removes any byte-order mark.
type Text struct {
	*bufio.Reader
	raw      *bufio.Reader
	open     func() (*bufio.Reader, error)
	encoding string
	decoded  io.Reader // decoded supplies the rest of the text in UTF-8. It is nil until the encoding has been decided.
}

// NewText returns a reader that decodes a file from the named encoding. If the name is empty, the encoding is detected.
// A byte-order mark takes precedence in both cases.
//
// Each call of open must return a new reader at the start of the file. It is called a second time only to detect an
// encoding other than UTF-8.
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

// Encoding returns the encoding of the text that has been read so far. It returns "" if the text is not UTF-8 and its
// encoding could not be detected. The bytes are then passed through unchanged.
func (t *Text) Encoding() string { return t.encoding }

// CheckEncoding returns an error if no encoding has this name.
func CheckEncoding(name string) error {
	if _, err := htmlindex.Get(name); err != nil {
		return fmt.Errorf("unknown encoding %q; expected utf-8, utf-16, windows-1252, iso-8859-2, shift_jis or another name from the WHATWG Encoding Standard", name)
	}
	return nil
}

// Readings helps the user choose an encoding for a field that is not UTF-8. It returns a message that shows how several
// common encodings would decode the field, each with the setting that selects it.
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

// begin chooses the initial encoding from the byte-order mark, the given name, or the pattern of zero bytes at the
// start of the file.
func (t *Text) begin(name string) error {
	head, _ := t.raw.Peek(1 << 10) // Ignore the error: the file may be shorter than the requested prefix.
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
		t.encoding, err = htmlindex.Name(e)
		if err != nil || t.encoding != UTF8 {
			t.decode(name, e)
		} else {
			t.decoded = t.raw
		}
	case mostlyZero(head, 1) && !mostlyZero(head, 0):
		t.decode(UTF16, encodings.UTF16(encodings.LittleEndian, encodings.IgnoreBOM))
	case mostlyZero(head, 0) && !mostlyZero(head, 1):
		t.decode(UTF16, encodings.UTF16(encodings.BigEndian, encodings.IgnoreBOM))
	default:
		t.encoding = UTF8 // Assume UTF-8 for now. The first non-ASCII byte will decide.
	}
	return nil
}

func (t *Text) decode(name string, e encoding.Encoding) {
	t.encoding, t.decoded = name, e.NewDecoder().Reader(t.raw)
}

// mostlyZero reports whether most bytes at even offsets (odd = 0) or at odd offsets (odd = 1) are zero, which is
// typical of UTF-16.
func mostlyZero(head []byte, odd int) bool {
	n := 0
	for i := odd; i < len(head); i += 2 {
		if head[i] == 0 {
			n++
		}
	}
	return len(head) >= 4 && 4*n > len(head)
}

// source is the reader behind a Text whose encoding may not be decided yet, or is not UTF-8.
type source struct{ t *Text }

// Read passes ASCII through unchanged, and detects the encoding when it reaches the first non-ASCII byte.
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

// decide detects the file's encoding. It is called when the next byte is the first non-ASCII byte.
func (t *Text) decide() error {
	t.decoded = t.raw
	head, _ := t.raw.Peek(utf8.UTFMax) // Ignore the error: fewer bytes may be left in the file.
	if r, _ := utf8.DecodeRune(head); r != utf8.RuneError {
		return nil
	}
	// The character is not valid UTF-8. Read the whole file again to find out which encoding fits best.
	again, err := t.open()
	if err != nil {
		return err
	}
	var s survey
	if err := s.read(again); err != nil {
		return err
	}
	switch {
	case s.valid >= s.invalid: // The file is UTF-8 with some stray bytes, so leave it as it is.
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
