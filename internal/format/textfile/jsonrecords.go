package textfile

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
)

// JSONRecords gives the records of a text, for tables and for chats. The text is
//
//	JSON Lines   one record per line
//	a list       of records, or objects that follow each other
//	an object    with such a list, such as {"train": [...], "test": [...]}
//	an object    of records by their ids, or of columns that each map ids to values
//	an object    with the lists "columns" and "data"
//
// Lines and lists of objects are streamed, and the caller checks the syntax within their records. Any other text is held in memory.
type JSONRecords struct {
	open func() (io.Reader, error)

	// One of these has the records.
	lines    *jsonLines
	list     *jsonList
	document document
	read     int // of the records of document
}

// NewJSONRecords finds the layout of a text. open returns the text from its beginning.
func NewJSONRecords(open func() (io.Reader, error), o JSONOptions) (*JSONRecords, error) {
	s := &JSONRecords{open: open}
	r, err := open()
	if err != nil {
		return nil, err
	}

	switch isLines, err := isJSONLines(r, o); {
	case err != nil:
		return nil, err
	case isLines:
		s.lines = new(jsonLines)
		return s, s.rewind()
	}

	if r, err = open(); err != nil {
		return nil, err
	}
	if isJSONList(r) {
		s.list = new(jsonList)
		return s, s.rewind()
	}
	return s, s.readDocument(o)
}

// isJSONLines reports whether a text is blank, has several lines that cannot be parts of one value, or has one line that
// AnyColumn makes a record.
func isJSONLines(r io.Reader, o JSONOptions) (bool, error) {
	lines := newJSONLines(r)
	first, err := lines.next()
	switch {
	case err == io.EOF:
		return true, nil
	case errors.Is(err, errLongLine):
		return false, nil
	case err != nil:
		return false, err
	}
	complete, continues := json.Valid(first), bytes.ContainsAny(first[len(first)-1:], "[{:,")
	single := complete && isObject(first) && o.hasAnyColumn(first) && !hasOnlyObjects(first)

	second, err := lines.next()
	switch {
	case err == io.EOF:
		return single, nil
	case err != nil && !errors.Is(err, errLongLine):
		return false, err
	}
	return complete || !continues && isObject(second) && json.Valid(second), nil
}

// readDocument measures the text, and then reads all of it.
func (s *JSONRecords) readDocument(o JSONOptions) error {
	r, err := s.open()
	if err != nil {
		return err
	}
	size, err := io.Copy(io.Discard, io.LimitReader(r, MaxJSON+1))
	if err != nil {
		return err
	}
	if size > MaxJSON {
		return fmt.Errorf("is one JSON document of more than %d MiB; convert it to JSON Lines or CSV", MaxJSON>>20)
	}

	if r, err = s.open(); err != nil {
		return err
	}
	text := make([]byte, size)
	if _, err := io.ReadFull(r, text); err != nil {
		return err
	}
	s.document, err = parseDocument(StandardJSON(text), o)
	if countsFromZero(s.document.ids) { // as the default index of pandas does
		s.document.ids = nil
	}
	return err
}

func countsFromZero(ids []string) bool {
	for i, id := range ids {
		if id != strconv.Itoa(i) {
			return false
		}
	}
	return true
}

// IDs returns the key or the index of each record, or nil if the text has none that differ from the numbers of the records.
func (s *JSONRecords) IDs() []string { return s.document.ids }

// rewind makes Next return the first record.
func (s *JSONRecords) rewind() error {
	if s.lines == nil && s.list == nil {
		s.read = 0
		return nil
	}

	r, err := s.open()
	switch {
	case err != nil:
		return err
	case s.lines != nil:
		s.lines = newJSONLines(r)
	default:
		s.list = newJSONList(r)
	}
	return nil
}

// Next returns the next record, which is valid until the next call, or io.EOF.
func (s *JSONRecords) Next() ([]byte, error) {
	switch {
	case s.lines != nil:
		return s.lines.next()
	case s.list != nil:
		record, err := s.list.next()
		return StandardJSON(record), err
	case s.read == s.document.count:
		return nil, io.EOF
	}
	s.read++
	return s.document.record(s.read - 1), nil
}

// Lines reports whether each record is a line.
func (s *JSONRecords) Lines() bool { return s.lines != nil }

// InList reports whether the text is a list of objects, of which the last record is one.
func (s *JSONRecords) InList() bool { return s.list != nil && s.list.brackets }

// Line returns the line in which the last record begins, or 0 if the text is held in memory.
func (s *JSONRecords) Line() int {
	switch {
	case s.lines != nil:
		return s.lines.line
	case s.list != nil:
		return s.list.start
	}
	return 0
}

// jsonLines gives the lines of a text that are not blank.
type jsonLines struct {
	scanner *bufio.Scanner
	line    int
}

var errLongLine = fmt.Errorf("is longer than %d MiB; write one record per line", maxJSONLine>>20)

func newJSONLines(r io.Reader) *jsonLines {
	l := &jsonLines{scanner: bufio.NewScanner(r)}
	l.scanner.Buffer(make([]byte, bufferSize), maxJSONLine)
	return l
}

// next returns the next line, which is valid until the next call, or io.EOF.
func (l *jsonLines) next() ([]byte, error) {
	for l.scanner.Scan() && l.scanner.Err() == nil { // after an error the line is incomplete
		l.line++
		if text := bytes.TrimSpace(l.scanner.Bytes()); len(text) > 0 {
			return StandardJSON(text), nil
		}
	}
	if errors.Is(l.scanner.Err(), bufio.ErrTooLong) {
		return nil, fmt.Errorf("line %d %w", l.line+1, errLongLine)
	}
	return nil, cmp.Or(l.scanner.Err(), io.EOF)
}
