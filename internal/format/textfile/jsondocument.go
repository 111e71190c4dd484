package textfile

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"
)

// document provides the records of a JSON text that is held in memory.
type document struct {
	layout string // layout records how an ambiguous document was interpreted. It becomes [Schema.Layout].
	count  int
	ids    []string           // ids holds the ID of each record, or is nil if the records have none.
	record func(i int) []byte // record returns the JSON of record i, which is valid until the next call.
}

func listed(records ...json.RawMessage) document {
	return document{count: len(records), record: func(i int) []byte { return records[i] }}
}

// parseDocument locates the records in a complete JSON document.
func parseDocument(text []byte, o JSONOptions) (document, error) {
	if err := checkDocument(text, 1); err != nil {
		return document{}, err
	}

	text = bytes.TrimSpace(text)
	if isObject(text) {
		if o.Keyed && hasOnlyObjects(text) {
			return keyedRecords(text, o.Columns), nil
		}
		if frame := parseSplitFrame(text); frame != nil && o.Header && (!o.Single || !hasColumns(text, o.Columns)) {
			return frame.records(o.Columns)
		}
		return recordsOfObject(text, o)
	}

	var list []json.RawMessage
	if json.Unmarshal(text, &list) != nil {
		return document{}, fmt.Errorf("%w for a table: it holds a single value; expected a list of records", ErrJSON)
	}
	if len(list) > 0 && !isRecord(list[0]) { // A list of scalar values is a single record.
		return listed(text), nil
	}
	return listed(list...), nil
}

// checkDocument returns an error with a line number if the text is not valid UTF-8 or not valid JSON. The second
// argument is the line number at which the text begins in its file.
func checkDocument(text []byte, first int) error {
	line := first - 1
	for l := range bytes.Lines(text) {
		line++
		if !utf8.Valid(l) {
			return fmt.Errorf("%w: line %d is not UTF-8", ErrJSON, line)
		}
	}
	if json.Valid(text) {
		return nil
	}

	err := json.Unmarshal(text, new(json.RawMessage))
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		line = first + bytes.Count(text[:min(int(syntax.Offset), len(text))], []byte("\n"))
	}
	return fmt.Errorf("%w: line %d: %w", ErrJSON, line, err)
}

// recordsOfObject returns the records from a list inside the top-level object. If there is no such list, or the options
// say so, the object itself is the only record.
func recordsOfObject(object []byte, o JSONOptions) (document, error) {
	lists := map[string][]json.RawMessage{}
	for name, value := range members(object) {
		var list []json.RawMessage
		if value[0] == '[' && json.Unmarshal(value, &list) == nil && len(list) > 0 && isRecord(list[0]) {
			lists[string(name)] = list
		} else {
			delete(lists, string(name)) // If a key is repeated, only its last value counts.
		}
	}
	names := slices.Sorted(maps.Keys(lists))

	list := lists[o.List]
	if list == nil && o.List == "validation" {
		list = lists["val"]
	}
	if len(names) == 1 {
		list = lists[names[0]]
	}

	switch {
	case len(names) == 0, o.hasAnyColumn(object), o.Single && isOneRecord(object, list, o.Columns):
		return listed(object), nil
	case list == nil:
		return document{}, fmt.Errorf("has several lists of records (%s), and none is called %s; "+
			"save the list that you want as a separate file", strings.Join(names, ", "), o.List)
	}
	return listed(list...), nil
}

// hasAnyColumn reports whether the AnyColumn option is set and the object has at least one expected column.
func (o JSONOptions) hasAnyColumn(object []byte) bool {
	return o.AnyColumn && countColumns(keysOf(object), o.Columns) > 0
}

// isOneRecord reports whether the top-level object matches the expected columns better than the records in its nested
// list do. The list may be nil.
func isOneRecord(object []byte, list []json.RawMessage, columns []string) bool {
	if hasColumns(object, columns) {
		return true
	}

	// Records that are lists have no keys to compare. Prefer them if they have enough values for all columns.
	var row []json.RawMessage
	if len(list) > 0 && json.Unmarshal(list[0], &row) == nil && len(row) >= len(columns) {
		return false
	}

	own := countColumns(keysOf(object), columns)
	if own == 0 {
		return false
	}
	inList := countColumns(keysOf(list...), columns)
	return inList <= own && inList < len(columns)
}

// isRecord reports whether a value is an object or a list.
func isRecord(value json.RawMessage) bool {
	return len(value) > 0 && (value[0] == '{' || value[0] == '[')
}

// hasColumns reports whether the object has an exactly spelled key for every expected column. For a nested column such
// as a.b, it is enough that the key a holds an object or a blank value. It returns false if no columns are expected.
func hasColumns(object []byte, columns []string) bool {
	values := map[string][]byte{}
	for name, value := range members(object) {
		values[string(name)] = value
	}

	for _, path := range columns {
		found := values[path] != nil
		for parent := range Parents(path) {
			found = found || isObject(values[parent]) || isBlank(values[parent])
		}
		if !found {
			return false
		}
	}
	return len(columns) > 0
}

// keysOf returns the distinct keys of the given JSON objects, in order of first appearance. It skips values that are
// not objects.
func keysOf(values ...json.RawMessage) (keys []string) {
	seen := map[string]bool{}
	for _, value := range values {
		if !isObject(value) {
			continue
		}
		for name := range members(value) {
			if !seen[string(name)] {
				key := string(name)
				seen[key] = true
				keys = append(keys, key)
			}
		}
	}
	return keys
}

// countColumns returns how many of the expected columns match one of the keys, ignoring case, spaces and underscores. A
// nested column such as a.b also matches the key a.
func countColumns(keys, columns []string) (n int) {
	folded := make(map[string]bool, len(keys))
	for _, key := range keys {
		folded[FoldName(key)] = true
	}

	for _, path := range columns {
		found := folded[FoldName(path)]
		for parent := range Parents(path) {
			found = found || folded[FoldName(parent)]
		}
		if found {
			n++
		}
	}
	return n
}
