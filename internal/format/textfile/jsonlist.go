package textfile

import (
	"bufio"
	"fmt"
	"io"
	"strings"
)

// jsonList gives the values of a list, or values that follow each other, with one in memory at a time. It checks the
// syntax between them, and allows a comma after the last value of a list.
type jsonList struct {
	r        *bufio.Reader
	line     int  // of the next byte
	start    int  // the line in which the last value begins, or 0 before the first
	brackets bool // the list has begun, and has not ended
	value    []byte
}

func newJSONList(r io.Reader) *jsonList {
	return &jsonList{r: bufio.NewReaderSize(r, bufferSize), line: 1}
}

// isJSONList reports whether a text is a list that begins with an object, or an object that another one follows.
func isJSONList(r io.Reader) bool {
	l := newJSONList(r)
	switch c, _ := l.peek(); c { // an error recurs when the text is read
	case '[':
		_, _ = l.r.Discard(1) // it is buffered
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

// peek passes white space, and returns the byte after it without reading it.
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

// skip reads the byte that peek has returned, and peeks again.
func (l *jsonList) skip() (byte, error) {
	_, _ = l.r.Discard(1) // it is buffered
	return l.peek()
}

// scan passes the bytes of one value to add.
func (l *jsonList) scan(add func(byte)) error {
	var quoted, escaped bool
	for size, depth := 0, 0; size < MaxJSON; size++ {
		c, err := l.r.ReadByte()
		switch {
		case err == io.EOF:
			return l.endsEarly()
		case err != nil:
			return err
		case depth == 0 && size > 0 && !quoted && strings.IndexByte(",] \t\r\n", c) >= 0: // after a string, a number or a word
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
			if depth--; depth <= 0 {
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
