package textfile

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode/utf8"
)

// MaxJSON bounds the bytes of a JSON document, which is held in memory.
const MaxJSON = 1 << 30

// ErrJSON means that a document or a record is not valid JSON.
var ErrJSON = errors.New("is not valid JSON")

// JSONRows gives the records of a JSON document as the rows of a table. A record is an
// object, whose names are those of the columns, or a list. The document is
//
//	JSON Lines   one record per line
//	a list       of records
//	an object    with such a list, such as {"train": [...], "test": [...]}
type JSONRows struct {
	// Null stands for null, and for a name that the object lacks.
	Null string

	records []json.RawMessage
	lines   []int          // of the records; nil if the document is not JSON Lines
	names   []string       // of the columns; nil if records are lists
	columns map[string]int // their places
	objects []bool         // the records that are valid objects
	next    int
	fields  []string
}

// IsJSON reports whether a text that begins with head is JSON, and not a table that begins
// with a bracket.
func IsJSON(head []byte) bool {
	if head = bytes.TrimSpace(head); len(head) < 2 || head[0] != '{' && head[0] != '[' {
		return false
	}
	d := json.NewDecoder(bytes.NewReader(head))
	for {
		if _, err := d.Token(); err != nil {
			return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
		}
	}
}

// NewJSONRows reads a document. If it is an object with several lists of records, the one
// called name is taken.
func NewJSONRows(r io.Reader, name string) (*JSONRows, error) {
	text, err := io.ReadAll(io.LimitReader(r, MaxJSON+1))
	if err != nil {
		return nil, err
	}
	if len(text) > MaxJSON {
		return nil, fmt.Errorf("is JSON of more than %d MiB; convert it to CSV", MaxJSON>>20)
	}
	line := 0
	for l := range bytes.Lines(text) {
		if line++; !utf8.Valid(l) {
			return nil, fmt.Errorf("%w: line %d is not UTF-8", ErrJSON, line)
		}
	}
	s := &JSONRows{}
	if first, rest, _ := bytes.Cut(bytes.TrimSpace(text), []byte("\n")); json.Valid(first) && len(rest) > 0 {
		s.cutLines(text)
	} else if s.records, err = listIn(text, name); err != nil {
		return nil, err
	}
	s.learnNames()
	return s, nil
}

// cutLines takes each line as a record.
func (s *JSONRows) cutLines(text []byte) {
	line := 0
	for record := range bytes.Lines(text) {
		line++
		if record = bytes.TrimSpace(record); len(record) > 0 {
			s.records, s.lines = append(s.records, record), append(s.lines, line)
		}
	}
}

// listIn returns the list of records in a document.
func listIn(text []byte, name string) ([]json.RawMessage, error) {
	var list []json.RawMessage
	if err := json.Unmarshal(text, &list); err == nil {
		if len(list) > 0 && !isRecord(list[0]) { // one record, of values
			list = []json.RawMessage{text}
		}
		return list, nil
	}
	var members map[string]json.RawMessage
	if err := json.Unmarshal(text, &members); err != nil {
		var syntax *json.SyntaxError
		if errors.As(err, &syntax) {
			err = fmt.Errorf("line %d: %w", 1+bytes.Count(text[:min(int(syntax.Offset), len(text))], []byte("\n")), err)
		}
		return nil, fmt.Errorf("%w: %w", ErrJSON, err)
	}
	lists := map[string][]json.RawMessage{}
	var names []string
	for key, value := range members {
		if json.Unmarshal(value, &list) == nil && len(list) > 0 && isRecord(list[0]) {
			lists[key], names, list = list, append(names, key), nil
		}
	}
	slices.Sort(names)
	switch {
	case len(names) == 0: // one record
		return []json.RawMessage{text}, nil
	case lists[name] != nil:
		return lists[name], nil
	case name == "validation" && lists["val"] != nil:
		return lists["val"], nil
	case len(names) == 1:
		return lists[names[0]], nil
	}
	return nil, fmt.Errorf("has the lists %s, but none called %s; put the records into a file of their own", strings.Join(names, ", "), name)
}

// isRecord reports whether a value is an object or a list.
func isRecord(value json.RawMessage) bool {
	return len(value) > 0 && (value[0] == '{' || value[0] == '[')
}

// learnNames collects the names of all objects, in the order in which they appear.
func (s *JSONRows) learnNames() {
	s.columns, s.objects = map[string]int{}, make([]bool, len(s.records))
	for i, record := range s.records {
		if s.objects[i] = bytes.HasPrefix(bytes.TrimSpace(record), []byte("{")) && json.Valid(record); !s.objects[i] {
			continue // a list, or Next reports it
		}
		for name := range members(record) {
			if _, known := s.columns[string(name)]; !known {
				s.columns[string(name)], s.names = len(s.names), append(s.names, string(name))
			}
		}
	}
}

// Names returns the names of the columns, nil if records are lists.
func (s *JSONRows) Names() []string { return s.names }

// Lines reports whether each record is a line.
func (s *JSONRows) Lines() bool { return s.lines != nil }

// Line returns the line of the last row; 0 if records are not lines.
func (s *JSONRows) Line() int {
	if s.lines == nil || s.next == 0 {
		return 0
	}
	return s.lines[s.next-1]
}

// Format returns how a list writes its fields, for messages.
func (s *JSONRows) Format() Format { return Format{Separator: ','} }

// Next returns the fields of the next row; the slice is used again. It returns io.EOF after
// the last row.
func (s *JSONRows) Next() ([]string, error) {
	if s.next == len(s.records) {
		return nil, io.EOF
	}
	record := s.records[s.next]
	s.next++
	s.fields = s.fields[:0]
	var list []json.RawMessage
	if s.names == nil && json.Unmarshal(record, &list) == nil {
		for _, value := range list {
			s.fields = append(s.fields, s.text(value))
		}
		return s.fields, nil
	}
	object := s.objects[s.next-1]
	if !object && string(record) != "null" {
		return nil, &RowError{s.Line(), s.wrongKind(record)}
	}
	for range s.names {
		s.fields = append(s.fields, s.Null)
	}
	if object {
		for name, value := range members(record) {
			s.fields[s.columns[string(name)]] = s.text(value)
		}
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
