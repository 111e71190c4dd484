package language

import (
	"bufio"
	"io"

	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/datafile"
)

// splitter finds the records of a JSON array, or of indented objects that follow each other, with one
// record in memory at a time. It checks the syntax between records, and leaves the rest to their parser.
type splitter struct {
	src    *datafile.File
	r      *bufio.Reader
	line   int
	record []byte
}

func (s *splitter) records(f recordFunc) error {
	c, err := s.next()
	array := c == '['
	if array {
		c, err = s.next()
	}
	for n := int64(0); err == nil && (c != ']' || !array); n++ {
		at := place{file: s.src.Name, line: s.line, record: n, numbered: true}
		if c != '{' {
			return at.errorf(s.src.Field, "is not a JSON object; write one object for each document or conversation")
		}
		if err := s.object(at); err != nil {
			return err
		}
		if err := f(s.record, at); err != nil {
			return err
		}
		switch c, err = s.next(); {
		case err != nil || !array || c == ']':
		case c == ',':
			c, err = s.next()
		default:
			return s.src.LineErrorf(s.line, `is not valid JSON: expected "," or "]" after record %d`, n)
		}
	}
	if err == nil { // the array has ended
		if _, err = s.next(); err == nil {
			return s.src.LineErrorf(s.line, "has more text after the end of its array; write one array of all objects, or one object per line")
		}
	} else if err == io.EOF && array {
		return s.src.LineErrorf(s.line, `ends before the "]" of its array; copy or write it again`)
	}
	if err != io.EOF {
		return s.src.Unreadable(err)
	}
	return nil
}

// next returns the next byte that is not whitespace.
func (s *splitter) next() (byte, error) {
	for {
		switch c, err := s.r.ReadByte(); c {
		case '\n':
			s.line++
		case ' ', '\t', '\r':
		default:
			return c, err
		}
	}
}

// object reads the rest of an object into record.
func (s *splitter) object(at place) error {
	s.record = append(s.record[:0], '{')
	var quoted, escaped bool
	for depth := 1; depth > 0; {
		c, err := s.r.ReadByte()
		switch s.record = append(s.record, c); {
		case err == io.EOF:
			return at.errorf(s.src.Field, "is not valid JSON: the file ends within this record; copy or write it again")
		case err != nil:
			return s.src.Unreadable(err)
		case len(s.record) > maxRecordBytes:
			return at.errorf(s.src.Field, "is longer than %d MiB; write one object for each document or conversation", maxRecordBytes>>20)
		case c == '\n' && quoted:
			return s.src.LineErrorf(s.line, `is not valid JSON: a string does not end; write line breaks as \n, and quotes as \"`)
		case c == '\n':
			s.line++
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
		}
	}
	return nil
}
