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

// maxToken bounds the bytes of a tag or a text. A cell holds at most 32767 characters.
const maxToken = 1 << 20

var errLongToken = errors.New("a cell is larger than 1 MiB")

// scanner reads the tags of the large XML parts, sheets and shared strings. Unlike encoding/xml it
// does not allocate for each tag. Namespace prefixes are dropped.
type scanner struct {
	r   *bufio.Reader
	err error // io.ErrUnexpectedEOF at the end of the input: callers stop at a closing tag

	text             []byte // before the tag, still escaped
	name, attributes []byte
	closing, empty   bool // </name>, <name/>
	tag              []byte
}

func newScanner(r io.Reader) *scanner { return &scanner{r: bufio.NewReaderSize(r, 1<<16)} }

// until appends the input up to and including a delimiter.
func (s *scanner) until(dst []byte, delimiter byte) []byte {
	for s.err == nil {
		b, err := s.r.ReadSlice(delimiter)
		switch dst = append(dst, b...); {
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

// complete reports whether the > at the end of a tag closes it.
func complete(tag []byte) bool {
	switch {
	case tag[0] == '!' && bytes.HasPrefix(tag, []byte("!--")):
		return bytes.HasSuffix(tag, []byte("-->"))
	case tag[0] == '!' && bytes.HasPrefix(tag, []byte("![CDATA[")):
		return bytes.HasSuffix(tag, []byte("]]>"))
	}
	return true // attributes that are read hold no >, and text between cells is ignored
}

// opens reports whether the tag opens an element of that name.
func (s *scanner) opens(name string) bool { return !s.closing && string(s.name) == name }

// ends reports whether the tag ends an element of that name.
func (s *scanner) ends(name string) bool { return (s.closing || s.empty) && string(s.name) == name }

// attribute returns the value of an attribute of the tag, or nil. It is valid until next.
func (s *scanner) attribute(name string) []byte {
	for rest := s.attributes; ; {
		key, after, _ := bytes.Cut(rest, []byte("="))
		if after = bytes.TrimSpace(after); len(after) == 0 {
			return nil
		}
		var value []byte
		if value, rest, _ = bytes.Cut(after[1:], after[:1]); string(bytes.TrimSpace(key)) == name {
			return value
		}
	}
}

// richText reads the runs of text up to the end of an element, without their phonetic guides.
func (s *scanner) richText(element string) string {
	var text []byte
	for phonetic := false; !s.ends(element) && s.next(); {
		switch {
		case string(s.name) == "rPh":
			phonetic = !s.ends("rPh")
		case s.closing && string(s.name) == "t" && !phonetic:
			if text = append(text, s.text...); len(text) > maxToken {
				s.err = errLongToken
			}
		}
	}
	return unescape(text)
}

// escapedUnit matches how Excel writes a control character.
var escapedUnit = regexp.MustCompile(`_x[0-9A-Fa-f]{4}_`)

func unescape(b []byte) string {
	text := html.UnescapeString(string(b))
	if strings.Contains(text, "_x") {
		text = escapedUnit.ReplaceAllStringFunc(text, func(code string) string {
			r, _ := strconv.ParseUint(code[2:6], 16, 16) // it matched
			return string(rune(r))
		})
	}
	return strings.ReplaceAll(text, "\r\n", "\n") // as in a CSV file
}
