package textfile

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"unicode/utf8"
)

const (
	// MaxJSON bounds the bytes of a JSON document, which is held in memory. JSON Lines have no bound.
	MaxJSON     = 1 << 30
	maxJSONLine = 64 << 20
)

// ErrJSON means that a document or a record is not valid JSON.
var ErrJSON = errors.New("is not valid JSON")

// JSONRows gives the records of a JSON document as the rows of a table. A record is an
// object, whose names are those of the columns, or a list. The document is
//
//	JSON Lines   one record per line
//	a list       of records
//	an object    with such a list, such as {"train": [...], "test": [...]}
//	an object    of records by their ids, or of columns that each map ids to values
//	an object    with the lists "columns" and "data"
type JSONRows struct {
	// Null stands for null, and for a name that the object lacks.
	Null string

	lines    *jsonLines      // nil if the document is not JSON Lines
	document document        // otherwise
	read     int             // of its records
	names    []string        // of the columns; nil if records are lists
	columns  map[string]int  // their places
	parents  map[string]bool // the paths of the objects that hold columns; nil without Select
	schema   Schema
	fields   []string
	path     [maxPath]byte // a buffer
}

// JSONOptions say where the records are in a document that is one object.
type JSONOptions struct {
	// List names the list to take, if there are several.
	List string
	// Columns are the paths of some columns that the records are expected to have.
	Columns []string
	// Single makes the object one record if it has the Columns, whatever lists it has.
	Single bool
	// Keyed allows an object of objects to be a table.
	Keyed bool
	// Header allows a list "columns" to name the values in the rows of "data".
	Header bool
	// Limited ends the reading with ErrTooWide as soon as the records have too many keys for any table.
	Limited bool
}

// IsJSON reports whether a text that begins with head is JSON, and not a table that begins
// with a bracket.
func IsJSON(head []byte) bool {
	if head = bytes.TrimSpace(head); len(head) < 2 || head[0] != '{' && head[0] != '[' {
		return false
	}

	head = StandardJSON(head)
	if len(head) > bufferSize/2 { // it may be cut within NaN or Infinity
		head = bytes.TrimRight(head, "NaInfity")
	}

	d := json.NewDecoder(bytes.NewReader(head))
	for {
		if _, err := d.Token(); err != nil {
			return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
		}
	}
}

// NewJSONRows reads a document. open returns the text from its beginning. JSON Lines are read once for the
// names of their columns, and again row by row; other documents are measured, and then held in memory.
func NewJSONRows(open func() (io.Reader, error), o JSONOptions) (*JSONRows, error) {
	r, err := open()
	if err != nil {
		return nil, err
	}
	s, all := new(JSONRows), &io.LimitedReader{R: r, N: math.MaxInt64}
	s.schema.Root.limited = o.Limited
	isLines, err := s.learnLines(newJSONLines(all))
	if err == nil && !isLines {
		_, err = io.Copy(io.Discard, io.LimitReader(all, MaxJSON+1))
	}
	size := math.MaxInt64 - all.N
	switch {
	case err != nil:
		return nil, err
	case !isLines && size > MaxJSON:
		return nil, fmt.Errorf("is one JSON document of more than %d MiB; convert it to JSON Lines or CSV", MaxJSON>>20)
	}
	if r, err = open(); err != nil {
		return nil, err
	}
	if isLines {
		s.lines = newJSONLines(r)
	} else {
		err = s.readDocument(r, size, o)
	}
	s.SetNames(Paths(s.schema.Root.Members))
	return s, err
}

// jsonLines gives the lines of a text that are not blank.
type jsonLines struct {
	scanner *bufio.Scanner
	line    int
}

func newJSONLines(r io.Reader) *jsonLines {
	l := &jsonLines{scanner: bufio.NewScanner(r)}
	l.scanner.Buffer(make([]byte, bufferSize), maxJSONLine)
	return l
}

// next returns the next line, which is valid until the next call, or io.EOF.
func (l *jsonLines) next() ([]byte, error) {
	for l.scanner.Scan() {
		l.line++
		if text := bytes.TrimSpace(l.scanner.Bytes()); len(text) > 0 {
			return StandardJSON(text), nil
		}
	}
	return nil, cmp.Or(l.scanner.Err(), io.EOF)
}

// learnLines reports whether the text is JSON Lines, and then learns their names. Otherwise it stops early.
func (s *JSONRows) learnLines(lines *jsonLines) (bool, error) {
	var first []byte // it is a record only if another line follows
	for n := 0; ; n++ {
		record, err := lines.next()
		switch {
		case err == io.EOF && n > 1:
			return true, nil
		case err == io.EOF, n == 0 && (errors.Is(err, bufio.ErrTooLong) || err == nil && !json.Valid(record)):
			return false, nil
		case errors.Is(err, bufio.ErrTooLong):
			return false, fmt.Errorf("line %d is longer than %d MiB; write one record per line", lines.line+1, maxJSONLine>>20)
		case err != nil:
			return false, err
		case !utf8.Valid(record):
			return false, fmt.Errorf("%w: line %d is not UTF-8", ErrJSON, lines.line)
		}

		switch n {
		case 0:
			first = bytes.Clone(record)
		case 1:
			err = cmp.Or(s.schema.learn(first), s.schema.learn(record))
		default:
			err = s.schema.learn(record)
		}
		if err != nil {
			return false, err
		}
	}
}

// readDocument reads the records of a document of size bytes.
func (s *JSONRows) readDocument(r io.Reader, size int64, o JSONOptions) error {
	text := make([]byte, size)
	_, err := io.ReadFull(r, text)
	if err != nil {
		return err
	}

	s.document, err = parseDocument(StandardJSON(text), o)
	s.schema.Layout = s.document.layout
	for i := 0; err == nil && i < s.document.count; i++ {
		err = s.schema.learn(s.document.record(i))
	}
	return err
}

// SetNames makes these keys of the records the columns. Their values stay as they are written.
func (s *JSONRows) SetNames(names []string) {
	s.names, s.columns = names, make(map[string]int, len(names))
	for at, name := range names {
		s.columns[name] = at
	}
}

// Schema describes the records.
func (s *JSONRows) Schema() *Schema { return &s.schema }

// Names returns the names of the columns, nil if records are lists.
func (s *JSONRows) Names() []string { return s.names }

// IDs returns the key or the index of each record, or nil if the document has none.
func (s *JSONRows) IDs() []string { return s.document.ids }

// Lines reports whether each record is a line.
func (s *JSONRows) Lines() bool { return s.lines != nil }

// Line returns the line of the last row; 0 if records are not lines.
func (s *JSONRows) Line() int {
	if s.lines == nil {
		return 0
	}
	return s.lines.line
}

// Format returns how a list writes its fields, for messages.
func (s *JSONRows) Format() Format { return Format{Separator: ','} }

// Next returns the fields of the next row; the slice is used again. It returns io.EOF after
// the last row.
func (s *JSONRows) Next() ([]string, error) {
	record, err := s.nextRecord()
	if err != nil {
		return nil, err
	}
	s.fields = s.fields[:0]
	var list []json.RawMessage
	if s.names == nil && json.Unmarshal(record, &list) == nil {
		for _, value := range list {
			s.fields = append(s.fields, s.text(value))
		}
		return s.fields, nil
	}
	object := isObject(record) && (s.lines == nil || json.Valid(record))
	if !object && string(record) != "null" {
		return nil, &RowError{s.Line(), s.wrongKind(record)}
	}
	for range s.names {
		s.fields = append(s.fields, s.Null)
	}
	if object {
		s.setFields(record, s.path[:0])
	}
	return s.fields, nil
}

func (s *JSONRows) nextRecord() (record []byte, err error) {
	if s.lines != nil {
		return s.lines.next()
	}
	if s.read == s.document.count {
		return nil, io.EOF
	}
	s.read++
	return s.document.record(s.read - 1), nil
}

// wrongKind says why a record is not a row.
func (s *JSONRows) wrongKind(record json.RawMessage) error {
	switch {
	case !json.Valid(record):
		return ErrJSON
	case s.names == nil:
		return fmt.Errorf("%w of a table: it is not a list, but other records are", ErrJSON)
	}
	return fmt.Errorf("%w of a table: it is not an object, but other records are", ErrJSON)
}

// text returns a value as a field: strings without quotes, anything else as it is written.
func (s *JSONRows) text(value json.RawMessage) string {
	switch {
	case len(value) == 0 || string(value) == "null":
		return s.Null
	case value[0] == '"':
		return string(unquote(value))
	}
	return string(value)
}
