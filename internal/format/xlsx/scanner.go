package xlsx

import (
	"bufio"
	"bytes"
	"errors"
	"html"
	"io"
	"regexp"
	"strconv"
	"strings"
)

// maxToken is the maximum size in bytes of an XML tag or text. It is ample, because an Excel cell holds at most 32767
// characters.
const maxToken = 1 << 20

var errLongToken = errors.New("a cell is larger than 1 MiB")

// scanner is a minimal XML tokenizer for a workbook's large files: the sheets and the shared strings. It drops
// namespace prefixes.
//
// encoding/xml cannot replace it without changing the data of existing jobs. That package rejects control characters,
// and normalizes line endings before Excel's own escapes are decoded, which changes a text such as "_x000D_\r\n". It is
// also slower, because it allocates for each tag. On an AMD EPYC, reading 200,000 rows of 10 columns takes 5.6 CPU
// seconds with its RawToken, and 2.2 with this scanner. The difference is 5% of a default job on that workbook.
type scanner struct {
	r *bufio.Reader
	// err is the first error. The end of the input is io.ErrUnexpectedEOF, because callers stop at a closing tag before
	// they reach it.
	err error

	text             []byte // text is the character data before the current tag, with XML escapes not yet decoded.
	name, attributes []byte
	// These flags give the form of the current tag. The first is true for a closing tag, </name>, and the second for an
	// empty element, <name/>.
	closing, empty bool
	tag            []byte
}

func newScanner(r io.Reader) *scanner { return &scanner{r: bufio.NewReaderSize(r, 1<<16)} }

// until reads the input up to and including the delimiter, and appends it to dst.
func (s *scanner) until(dst []byte, delimiter byte) []byte {
	for s.err == nil {
		b, err := s.r.ReadSlice(delimiter)
		dst = append(dst, b...)
		switch {
		case len(dst) > maxToken:
			s.err = errLongToken
		case err == nil:
			return dst
		case err == io.EOF:
			s.err = io.ErrUnexpectedEOF
		case err != bufio.ErrBufferFull:
			s.err = err
		}
	}
	return dst
}

// next moves to the next tag. It returns false after an error.
func (s *scanner) next() bool {
	for s.text = s.text[:0]; ; {
		s.text = s.until(s.text, '<')
		s.tag = s.until(s.tag[:0], '>')
		for s.err == nil && !complete(s.tag) {
			s.tag = s.until(s.tag, '>')
		}
		if s.err != nil {
			return false
		}
		s.text = s.text[:len(s.text)-1]
		// Escape the contents of a CDATA section, because all text is unescaped later. Skip comments and declarations.
		if data, ok := bytes.CutPrefix(s.tag, []byte("![CDATA[")); ok {
			s.text = append(s.text, html.EscapeString(string(bytes.TrimSuffix(data, []byte("]]>"))))...)
		} else if s.tag[0] != '!' && s.tag[0] != '?' {
			break
		}
	}
	tag := s.tag[:len(s.tag)-1]
	tag, s.closing = bytes.CutPrefix(tag, []byte("/"))
	tag, s.empty = bytes.CutSuffix(tag, []byte("/"))
	start, end := 0, 0
	for ; end < len(tag) && tag[end] > ' '; end++ {
		if tag[end] == ':' {
			start = end + 1
		}
	}
	s.name, s.attributes = tag[start:end], tag[end:]
	return true
}

// complete reports whether the final > really ends the tag. It might instead be inside a comment or a CDATA section.
func complete(tag []byte) bool {
	switch {
	case tag[0] == '!' && bytes.HasPrefix(tag, []byte("!--")):
		return bytes.HasSuffix(tag, []byte("-->"))
	case tag[0] == '!' && bytes.HasPrefix(tag, []byte("![CDATA[")):
		return bytes.HasSuffix(tag, []byte("]]>"))
	}
	// A > inside an attribute is harmless: the attributes that we read never have one, and text between cells is
	// ignored.
	return true
}

// opens reports whether the current tag opens an element with the given name.
func (s *scanner) opens(name string) bool { return !s.closing && string(s.name) == name }

// ends reports whether the current tag ends an element with the given name.
func (s *scanner) ends(name string) bool { return (s.closing || s.empty) && string(s.name) == name }

// attribute returns the value of the current tag's named attribute, or nil if it is absent. The value is valid until
// the scanner advances.
func (s *scanner) attribute(name string) []byte {
	for rest := s.attributes; ; {
		key, after, _ := bytes.Cut(rest, []byte("="))
		after = bytes.TrimSpace(after)
		if len(after) == 0 {
			return nil
		}
		var value []byte
		value, rest, _ = bytes.Cut(after[1:], after[:1])
		if string(bytes.TrimSpace(key)) == name {
			return value
		}
	}
}

// richText reads up to the end of the given element, and returns its runs of rich text joined together. It omits
// phonetic guides.
func (s *scanner) richText(element string) string {
	var text []byte
	for phonetic := false; !s.ends(element) && s.next(); {
		switch {
		case string(s.name) == "rPh":
			phonetic = !s.ends("rPh")
		case s.closing && string(s.name) == "t" && !phonetic:
			text = append(text, s.text...)
			if len(text) > maxToken {
				s.err = errLongToken
			}
		}
	}
	return unescape(text)
}

// escapedUnit matches Excel's escape sequence for a control character, such as _x000D_.
var escapedUnit = regexp.MustCompile(`_x[0-9A-Fa-f]{4}_`)

func unescape(b []byte) string {
	text := html.UnescapeString(string(b))
	if strings.Contains(text, "_x") {
		text = escapedUnit.ReplaceAllStringFunc(text, func(code string) string {
			r, _ := strconv.ParseUint(code[2:6], 16, 16) // Ignore the error: the pattern guarantees four hexadecimal digits.
			return string(rune(r))
		})
	}
	return strings.ReplaceAll(text, "\r\n", "\n") // Normalize line endings, as the CSV reader does.
}
