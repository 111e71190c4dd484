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

// JSONRecords iterates over the records of a JSON file, which may hold a table or chat conversations. It supports these
// layouts:
//
//   - JSON Lines, with one record per line;
//   - a list of records, or concatenated objects;
//   - an object that contains a list of records, such as {"train": [...], "test": [...]};
//   - an object that maps IDs to records, or that maps column names to objects of IDs and values;
//   - an object with the lists "columns" and "data".
//
// JSON Lines and lists of objects are streamed, and the caller must check the syntax within each record. The other
// layouts are held in memory.
type JSONRecords struct {
	open func() (io.Reader, error)

	// Exactly one of these three fields supplies the records, depending on the file's layout.
	lines    *jsonLines
	list     *jsonList
	document document
	read     int // read is the number of records that Next has returned so far, if the file is held in memory.
}

// NewJSONRecords detects the layout of a JSON file, and prepares to read its records. Each call of open must return a
// new reader at the start of the text.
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

// isJSONLines reports whether a text should be read as JSON Lines. That is the case if it is blank, or if its first two
// lines cannot be parts of one JSON value. A single line also counts if the AnyColumn option makes it a record.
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

// readDocument loads the whole text into memory and parses it. A first pass measures the text, so that an oversized
// file is rejected before anything is allocated.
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
	if countsFromZero(s.document.ids) { // The IDs 0, 1, 2, … are pandas' default index, and carry no information.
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

// IDs returns the ID of each record, which is its key or its pandas index. It returns nil if the records have no IDs,
// or if the IDs are just the record numbers.
func (s *JSONRecords) IDs() []string { return s.document.ids }

// rewind restarts the iteration, so that Next returns the first record again.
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

// Lines reports whether the file is in the JSON Lines format.
func (s *JSONRecords) Lines() bool { return s.lines != nil }

// InList reports whether the most recent record is an element of a streamed top-level list.
func (s *JSONRecords) InList() bool { return s.list != nil && s.list.brackets }

// Line returns the line on which the most recent record begins. It returns 0 if the document is held in memory instead
// of streamed.
func (s *JSONRecords) Line() int {
	switch {
	case s.lines != nil:
		return s.lines.line
	case s.list != nil:
		return s.list.start
	}
	return 0
}

// jsonLines iterates over the non-blank lines of a JSON Lines file.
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
	// After a read error the scanner still returns the incomplete last line, which must not be used.
	for l.scanner.Scan() && l.scanner.Err() == nil {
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
