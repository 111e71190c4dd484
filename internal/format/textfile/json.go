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
	// MaxJSON is the maximum size in bytes of a JSON document that has to be held in memory. JSON Lines and lists of
	// objects are streamed, so their total size is not limited.
	MaxJSON     = 1 << 30
	maxJSONLine = 64 << 20
)

// ErrJSON means that a document or a record is not valid JSON.
var ErrJSON = errors.New("is not valid JSON")

// JSONRows presents the records of a JSON file as the rows of a table. A record is either a list of values, or an
// object whose keys are the column names.
type JSONRows struct {
	// Null is the text that is returned for a JSON null, and for a key that a record lacks.
	Null string

	records *JSONRecords
	names   []string       // names holds the column names. It is nil if the records are lists.
	columns map[string]int // columns maps each column name to its index.
	// parents is the set of paths of the nested objects that contain columns. It is nil unless Select was called.
	parents map[string]bool
	schema  Schema
	fields  []string
	path    [maxPath]byte // path is scratch space for building the dotted path of a nested key.
}

// JSONOptions control how the records are located in a document whose top-level value is an object.
type JSONOptions struct {
	// List is the key of the list that holds the records, in case the object has several lists.
	List string
	// Columns are the dotted paths of columns that the records are expected to have. They need not include every
	// column.
	Columns []string
	// Single treats the top-level object as one record if it has the expected Columns, even if it contains lists of
	// records.
	Single bool
	// AnyColumn treats the top-level object as one record if it has at least one of the expected Columns, even if it
	// contains lists of records.
	AnyColumn bool
	// Keyed allows an object of objects to be read as a table, with either the outer or the inner keys as row IDs.
	Keyed bool
	// Header allows pandas' "split" layout, in which a list "columns" holds the column names and a list "data" holds
	// the rows.
	Header bool
	// Limited makes reading fail with ErrTooWide as soon as the records have more distinct keys than a table may have
	// columns.
	Limited bool
}

// IsJSON reports whether a file that begins with the given bytes is JSON, as opposed to a table whose first character
// happens to be a bracket.
func IsJSON(head []byte) bool {
	head = bytes.TrimSpace(head)
	if len(head) < 2 || head[0] != '{' && head[0] != '[' {
		return false
	}

	head = StandardJSON(head)
	if len(head) > bufferSize/2 { // A long prefix may have been cut off in the middle of NaN or Infinity.
		head = bytes.TrimRight(head, "NaInfity")
	}

	d := json.NewDecoder(bytes.NewReader(head))
	for {
		if _, err := d.Token(); err != nil {
			return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
		}
	}
}

// NewJSONRows reads all records once to collect the column names, and then rewinds so that Next can return the rows.
// Each call of open must return a new reader at the start of the text.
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

// learn collects the keys of all records. It ignores a line with invalid JSON, which Next reports later, so that the
// other rows can still be read.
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

// SetNames chooses which top-level keys of the records become the columns. Nested values are returned exactly as they
// are written.
func (s *JSONRows) SetNames(names []string) {
	s.names, s.columns = names, make(map[string]int, len(names))
	for at, name := range names {
		s.columns[name] = at
	}
}

// Schema returns a description of the keys that occur in the records.
func (s *JSONRows) Schema() *Schema { return &s.schema }

// Names returns the column names, or nil if the records are lists.
func (s *JSONRows) Names() []string { return s.names }

// IDs returns the ID of each record, or nil if the document has no IDs of its own. See [JSONRecords.IDs].
func (s *JSONRows) IDs() []string { return s.records.IDs() }

// Lines reports whether the file is in the JSON Lines format.
func (s *JSONRows) Lines() bool { return s.records.Lines() }

// Line returns the line number of the row that was read last, or 0 if the file is not JSON Lines.
func (s *JSONRows) Line() int {
	if !s.Lines() {
		return 0
	}
	return s.records.Line()
}

// Format returns a comma-separated format, so that messages can quote a row in the style of a JSON list.
func (s *JSONRows) Format() Format { return Format{Separator: ','} }

// Next returns the fields of the next row, or io.EOF after the last row. The next call reuses the returned slice.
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

// wrongKind returns an error that explains why a record cannot be a row of this table.
func (s *JSONRows) wrongKind(record json.RawMessage) error {
	switch {
	case !json.Valid(record):
		return ErrJSON
	case s.names == nil:
		return fmt.Errorf("%w for a table: this record is not a list, but other records are", ErrJSON)
	}
	return fmt.Errorf("%w for a table: this record is not an object, but other records are", ErrJSON)
}

// text converts a JSON value to a table field. A string loses its quotes, null becomes the text in Null, and any other
// value is returned as written.
func (s *JSONRows) text(value json.RawMessage) string {
	switch {
	case len(value) == 0 || string(value) == "null":
		return s.Null
	case value[0] == '"':
		return string(unquote(value))
	}
	return string(value)
}
