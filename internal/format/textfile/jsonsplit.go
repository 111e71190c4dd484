package textfile

import (
	"encoding/json"
	"fmt"
	"slices"
)

// These are the two ways to read pandas' "split" layout. The column names come either from the list "columns", or from
// the first row of "data".
const (
	namedByColumns  = "split"
	namedByFirstRow = "split, with a header"
)

// splitFrame is a table as pandas writes it with orient="split", in which the column names are listed separately from
// the rows.
type splitFrame struct {
	Columns []json.RawMessage
	Data    [][]json.RawMessage
	Index   json.RawMessage // Index may be any JSON value. It supplies row IDs only if it is a list with one item per row.
}

// parseSplitFrame parses an object in pandas' "split" layout. It returns nil unless the object's keys are exactly
// "columns", "data" and optionally "index".
func parseSplitFrame(object []byte) *splitFrame {
	keys := slices.DeleteFunc(keysOf(object), func(key string) bool { return key == "index" })
	slices.Sort(keys)
	if !slices.Equal(keys, []string{"columns", "data"}) {
		return nil
	}

	f := new(splitFrame)
	if json.Unmarshal(object, f) != nil || len(f.Columns) == 0 || len(f.Data) == 0 || slices.ContainsFunc(f.Columns, isRecord) {
		return nil
	}
	return f
}

// records converts each row of the table to a JSON object.
//
// There is one exception, in which the first row is the real header and all rows are returned as lists. It applies if
// the first row contains the names of all expected columns, while the list "columns" either lacks some of them or
// equals that row.
func (f *splitFrame) records(wanted []string) (document, error) {
	names := textsOf(f.Columns)
	if len(wanted) > 0 && countColumns(textsOf(f.Data[0]), wanted) == len(wanted) &&
		(countColumns(names, wanted) < len(wanted) || slices.Equal(names, textsOf(f.Data[0]))) {
		return document{layout: namedByFirstRow, count: len(f.Data), record: func(row int) []byte { return marshal(f.Data[row]) }}, nil
	}

	seen := map[string]bool{}
	for _, name := range names {
		if seen[name] {
			return document{}, fmt.Errorf("column %.40q appears twice; rename one of the two", name)
		}
		if len(name) > maxColumnName {
			return document{}, fmt.Errorf("the name of column %.40q is longer than %d bytes; shorten it", name, maxColumnName)
		}
		seen[name] = true
	}
	for i, row := range f.Data {
		if len(row) != len(names) {
			return document{}, fmt.Errorf(`record %d has %d values, but "columns" names %d; correct it`, i, len(row), len(names))
		}
	}

	d := framed(names, len(f.Data), func(row, column int) []byte { return f.Data[row][column] })
	d.layout, d.ids = namedByColumns, f.ids()
	return d, nil
}

// ids returns the row IDs from the pandas index, or nil if the index does not have one item per row.
func (f *splitFrame) ids() []string {
	var index []json.RawMessage
	if json.Unmarshal(f.Index, &index) != nil || len(index) != len(f.Data) {
		return nil
	}
	return textsOf(index)
}

func textsOf(values []json.RawMessage) (texts []string) {
	for _, value := range values {
		texts = append(texts, new(JSONRows).text(value))
	}
	return texts
}
