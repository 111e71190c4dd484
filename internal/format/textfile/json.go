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
	"slices"
	"strings"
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
type JSONRows struct {
	// Null stands for null, and for a name that the object lacks.
	Null string

	lines   *jsonLines        // nil if the document is not JSON Lines
	records []json.RawMessage // otherwise, those not yet read
	names   []string          // of the columns; nil if records are lists
	columns map[string]int    // their places
	parents map[string]bool   // the paths of the objects that hold columns; nil without Select
	schema  Key
	fields  []string
	path    [maxPath]byte // a buffer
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

// NewJSONRows reads a document. If it is an object with several lists of records, the one called name is
// taken. open returns the text from its beginning. JSON Lines are read once for the names of their
// columns, and again row by row; other documents are measured, and then held in memory. An object that
// has all of the columns, if any are given, is one record whatever lists it has.
func NewJSONRows(open func() (io.Reader, error), name string, columns ...string) (*JSONRows, error) {
	r, err := open()
	if err != nil {
		return nil, err
	}
	s, all := new(JSONRows), &io.LimitedReader{R: r, N: math.MaxInt64}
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
		err = s.readDocument(r, size, name, columns)
	}
	s.schema.findMaps()
	s.setNames(Paths(s.Keys()))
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
			return text, nil
		}
	}
	return nil, cmp.Or(l.scanner.Err(), io.EOF)
}

// learnLines reports whether the text is JSON Lines, and then learns their names. Otherwise it stops early.
func (s *JSONRows) learnLines(lines *jsonLines) (bool, error) {
	for n := 0; ; n++ {
		record, err := lines.next()
		switch {
		case err == io.EOF && n > 1:
			return true, nil
		case err == io.EOF, n == 0 && (errors.Is(err, bufio.ErrTooLong) || err == nil && !json.Valid(record)):
			s.schema = Key{}
			return false, nil
		case errors.Is(err, bufio.ErrTooLong):
			return false, fmt.Errorf("line %d is longer than %d MiB; write one record per line", lines.line+1, maxJSONLine>>20)
		case err != nil:
			return false, err
		case !utf8.Valid(record):
			return false, fmt.Errorf("%w: line %d is not UTF-8", ErrJSON, lines.line)
		}
		s.schema.learnRecord(record)
	}
}

// readDocument reads the records of a document of size bytes.
func (s *JSONRows) readDocument(r io.Reader, size int64, name string, columns []string) error {
	text := make([]byte, size)
	_, err := io.ReadFull(r, text)
	if err != nil {
		return err
	}
	line := 0
	for l := range bytes.Lines(text) {
		if line++; !utf8.Valid(l) {
			return fmt.Errorf("%w: line %d is not UTF-8", ErrJSON, line)
		}
	}
	s.records, err = listIn(text, name, columns)
	for _, record := range s.records {
		s.schema.learnRecord(bytes.TrimSpace(record))
	}
	return err
}

// listIn returns the list of records in a document.
func listIn(text []byte, name string, columns []string) ([]json.RawMessage, error) {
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
	case len(names) == 0, hasColumns(members, columns): // one record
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

// hasColumns reports whether there are columns, and an object has a key for each.
func hasColumns(object map[string]json.RawMessage, columns []string) bool {
	for _, path := range columns {
		found := object[path] != nil
		for parent := range Parents(path) {
			found = found || isObject(object[parent]) || isBlank(object[parent])
		}
		if !found {
			return false
		}
	}
	return len(columns) > 0
}

func (s *JSONRows) setNames(names []string) {
	s.names, s.columns = names, make(map[string]int, len(names))
	for at, name := range names {
		s.columns[name] = at
	}
}

// Keys returns the keys of the records, nil if they are lists.
func (s *JSONRows) Keys() []*Key { return s.schema.Members }

// Names returns the names of the columns, nil if records are lists.
func (s *JSONRows) Names() []string { return s.names }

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
	if len(s.records) == 0 {
		return nil, io.EOF
	}
	record, s.records = s.records[0], s.records[1:]
	return bytes.TrimSpace(record), nil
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
