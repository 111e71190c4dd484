package textfile

import (
	"bufio"
	"fmt"
	"io"
	"strings"
)

// jsonList streams the elements of a JSON list, or a sequence of concatenated JSON values, holding one value in memory
// at a time. It checks only the syntax between the values, and allows a trailing comma in a list.
type jsonList struct {
	r        *bufio.Reader
	line     int  // line is the line number of the next byte.
	start    int  // start is the line on which the most recent value began, or 0 before the first value.
	brackets bool // brackets is true while the reader is inside the top-level list.
	value    []byte
}

func newJSONList(r io.Reader) *jsonList {
	return &jsonList{r: bufio.NewReaderSize(r, bufferSize), line: 1}
}

// isJSONList reports whether the text can be streamed by jsonList: it is either a list whose first element is an
// object, or two or more concatenated objects.
func isJSONList(r io.Reader) bool {
	l := newJSONList(r)
	switch c, _ := l.peek(); c { // Ignore the error: it will occur again when the text is read.
	case '[':
		_, _ = l.r.Discard(1) // Discard cannot fail, because peek has buffered the byte.
	case '{':
		if l.scan(func(byte) {}) != nil {
			return false
		}
	default:
		return false
	}
	c, _ := l.peek()
	return c == '{'
}

// next returns the next value, which is valid until the next call, or io.EOF.
func (l *jsonList) next() ([]byte, error) {
	c, err := l.peek()
	switch {
	case err != nil:
	case l.start == 0 && c == '[', l.brackets && c == ',':
		l.brackets = true
		c, err = l.skip()
	case l.brackets && c != ']':
		return nil, l.invalid(`expected "," or "]" after a record`)
	}

	if err == nil && l.brackets && c == ']' {
		l.brackets = false
		if _, err = l.skip(); err == nil {
			return nil, l.invalid("more text follows the list; write one list of all records, or one record per line")
		}
	}
	if err == io.EOF && l.brackets {
		return nil, l.endsEarly()
	}
	if err != nil {
		return nil, err
	}

	l.start, l.value = l.line, l.value[:0]
	err = l.scan(func(c byte) { l.value = append(l.value, c) })
	return l.value, err
}

// peek skips white space, and returns the next byte without consuming it.
func (l *jsonList) peek() (byte, error) {
	for {
		switch c, err := l.r.ReadByte(); {
		case err != nil:
			return 0, err
		case c == '\n':
			l.line++
		case c != ' ' && c != '\t' && c != '\r':
			return c, l.r.UnreadByte()
		}
	}
}

// skip consumes the byte that peek returned, and then peeks at the next byte.
func (l *jsonList) skip() (byte, error) {
	_, _ = l.r.Discard(1) // Discard cannot fail, because peek has buffered the byte.
	return l.peek()
}

// scan consumes one JSON value, and passes each of its bytes to the callback.
func (l *jsonList) scan(add func(byte)) error {
	var quoted, escaped bool
	for size, depth := 0, 0; size < MaxJSON; size++ {
		c, err := l.r.ReadByte()
		switch {
		case err == io.EOF:
			return l.endsEarly()
		case err != nil:
			return err
		// A value that is not an object or a list ends at the next delimiter.
		case depth == 0 && size > 0 && !quoted && strings.IndexByte(",] \t\r\n", c) >= 0:
			return l.r.UnreadByte()
		}

		add(c)
		switch {
		case c == '\n' && quoted:
			return l.invalid(`a string does not end; write line breaks as \n, and quotes as \"`)
		case c == '\n':
			l.line++
		case escaped:
			escaped = false
		case c == '"':
			quoted = !quoted
		case quoted:
			escaped = c == '\\'
		case c == '{', c == '[':
			depth++
		case c == '}', c == ']':
			depth--
			if depth <= 0 {
				return nil
			}
		}
	}
	return fmt.Errorf("the record in line %d is longer than %d MiB", l.start, MaxJSON>>20)
}

func (l *jsonList) endsEarly() error { return l.invalid("unexpected end of JSON input") }

func (l *jsonList) invalid(problem string) error {
	return fmt.Errorf("%w: line %d: %s", ErrJSON, l.line, problem)
}
