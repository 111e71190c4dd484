package textfile

import (
	"encoding/json"
	"fmt"
	"slices"
)

// The layouts of a splitFrame.
const (
	namedByColumns  = "split"
	namedByFirstRow = "split, with a header"
)

// splitFrame is a table whose names stand apart from its rows, as pandas writes it with orient="split".
type splitFrame struct {
	Columns []json.RawMessage
	Data    [][]json.RawMessage
	Index   json.RawMessage // any value; only a list with an item for each row gives ids
}

// parseSplitFrame returns nil unless an object has columns, data, and at most an index beside them.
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

// records returns an object for each row. If the first row has all wanted columns, it is a header, and the rows stay lists.
func (f *splitFrame) records(wanted []string) (document, error) {
	names := textsOf(f.Columns)
	if len(wanted) > 0 && countColumns(textsOf(f.Data[0]), wanted) == len(wanted) &&
		(countColumns(names, wanted) < len(wanted) || slices.Equal(names, textsOf(f.Data[0]))) {
		return document{layout: namedByFirstRow, count: len(f.Data), record: func(row int) []byte { return marshal(f.Data[row]) }}, nil
	}

	seen := map[string]bool{}
	for _, name := range names {
		if seen[name] || len(name) > maxColumnName {
			return document{}, fmt.Errorf("column %.40q is there twice, or its name is too long; rename it", name)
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

// ids returns the index as texts, or nil.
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
