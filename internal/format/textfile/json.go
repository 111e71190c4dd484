package textfile

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"unicode/utf8"
)

const (
	// MaxJSON bounds the bytes of a JSON document, which is held in memory. JSON Lines and lists of objects have no bound.
	MaxJSON     = 1 << 30
	maxJSONLine = 64 << 20
)

// ErrJSON means that a document or a record is not valid JSON.
var ErrJSON = errors.New("is not valid JSON")

// JSONRows gives JSONRecords as the rows of a table. A record is an object, whose keys name the columns, or a list.
type JSONRows struct {
	// Null stands for null, and for a name that the object lacks.
	Null string

	records *JSONRecords
	names   []string        // of the columns; nil if records are lists
	columns map[string]int  // their places
	parents map[string]bool // the paths of the objects that hold columns; nil without Select
	schema  Schema
	fields  []string
	path    [maxPath]byte // a buffer
}

// JSONOptions say where the records are in a document that is one object.
type JSONOptions struct {
	// List names the list to take, if there are several.
	List string
	// Columns are the paths of some columns that the records are expected to have.
	Columns []string
	// Single makes the object one record if it has the Columns, whatever lists it has.
	Single bool
	// AnyColumn makes the object one record if it has one of the Columns, whatever lists it has.
	AnyColumn bool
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

// NewJSONRows reads the records once for the names of their columns, and prepares to read them again row by row.
// open returns the text from its beginning.
func NewJSONRows(open func() (io.Reader, error), o JSONOptions) (*JSONRows, error) {
	records, err := NewJSONRecords(open, o)
	if err != nil {
		return nil, err
	}

	s := &JSONRows{records: records}
	s.schema.Root.limited = o.Limited
	s.schema.Layout = records.document.layout
	if err := s.learn(); err != nil {
		return nil, err
	}
	s.SetNames(Paths(s.schema.Root.Members))
	return s, records.rewind()
}

// learn finds the keys of all records. A line that is not valid is left to Next, so that the other rows can be read.
func (s *JSONRows) learn() error {
	for {
		record, err := s.records.Next()
		switch {
		case err == io.EOF:
			return nil
		case err != nil:
			return err
		case s.records.list != nil:
			err = checkDocument(record, s.records.Line())
		case !utf8.Valid(record):
			err = fmt.Errorf("%w: line %d is not UTF-8", ErrJSON, s.records.Line())
		}
		if err != nil {
			return err
		}

		if err := s.schema.learn(record); err != nil {
			return err
		}
	}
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

// IDs calls [JSONRecords.IDs].
func (s *JSONRows) IDs() []string { return s.records.IDs() }

// Lines reports whether each record is a line.
func (s *JSONRows) Lines() bool { return s.records.Lines() }

// Line returns the line of the last row; 0 if records are not lines.
func (s *JSONRows) Line() int {
	if !s.Lines() {
		return 0
	}
	return s.records.Line()
}

// Format returns how a list writes its fields, for messages.
func (s *JSONRows) Format() Format { return Format{Separator: ','} }

// Next returns the fields of the next row; the slice is used again. It returns io.EOF after
// the last row.
func (s *JSONRows) Next() ([]string, error) {
	record, err := s.records.Next()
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
	object := isObject(record) && (!s.Lines() || json.Valid(record))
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
