package textfile

import (
	"cmp"
	"encoding/json"
	"slices"
	"strconv"
)

// The layouts of an object of objects.
const (
	oneRecord = "record"    // {"customer": {"age": 30}, "order": {"total": 5}}
	byID      = "by id"     // {"u1": {"age": 30}, "u2": {"age": 41}}
	byColumn  = "by column" // {"age": {"0": 30, "1": 41}}, the default of pandas
)

const (
	// maxFieldNames is the number of keys beyond which any words may be ids.
	maxFieldNames = 20
	// maxColumnName bounds the bytes of a name in a frame, because every record repeats it.
	maxColumnName = 4096
)

// hasOnlyObjects reports whether an object has members, and all are objects.
func hasOnlyObjects(object []byte) (found bool) {
	for _, value := range members(object) {
		if !isObject(value) {
			return false
		}
		found = true
	}
	return found
}

// keyed is an object of objects.
type keyed struct {
	outer   []string
	objects []json.RawMessage // one for each outer key
	inner   []string          // their distinct keys
}

// keyedRecords returns the records of an object of objects. Their ids are not columns.
func keyedRecords(object []byte, columns []string) document {
	var k keyed
	for name, value := range members(object) {
		k.outer = append(k.outer, string(name))
		k.objects = append(k.objects, value)
	}
	k.inner = keysOf(k.objects...)

	d := listed(object)
	layout := k.layout(columns)
	switch layout {
	case byID:
		d = listed(k.objects...)
		d.ids = k.outer
	case byColumn:
		d = k.transposed()
		d.ids = k.inner
	}
	d.layout = layout
	return d
}

// layout decides which keys are ids: not those that name the columns, or else those that look more like ids.
func (k *keyed) layout(columns []string) string {
	if len(k.inner) == 0 || k.hasMember(columns) {
		return oneRecord
	}

	inOuter := countColumns(k.outer, columns)
	inInner := countColumns(k.inner, columns)
	innerAreIDs := cmp.Or(inOuter-inInner, idScore(k.inner)-idScore(k.outer), len(k.inner)-len(k.outer)) >= 0
	switch {
	case innerAreIDs && idScore(k.inner) > 0 && k.isFrame():
		return byColumn
	case inInner > inOuter, inInner == inOuter && idScore(k.outer) > 0:
		return byID
	}
	return oneRecord
}

// idScore is 2 if all keys begin with a digit, 1 if they are many, and otherwise 0.
func idScore(keys []string) int {
	isWord := func(key string) bool { return key == "" || key[0] < '0' || key[0] > '9' }
	switch {
	case !slices.ContainsFunc(keys, isWord):
		return 2
	case len(keys) > maxFieldNames:
		return 1
	}
	return 0
}

// hasMember reports whether the path of some column leads through an outer and an inner key.
func (k *keyed) hasMember(columns []string) bool {
	below := map[string][]string{}
	for _, path := range columns {
		for parent := range Parents(path) {
			name := FoldName(parent)
			below[name] = append(below[name], path[len(parent)+1:])
		}
	}

	for i, name := range k.outer {
		if paths := below[FoldName(name)]; paths != nil && countColumns(keysOf(k.objects[i]), paths) > 0 {
			return true
		}
	}
	return false
}

// isFrame reports whether all objects have the same keys in the same order, as the columns of a DataFrame do.
// A single object may as well be a map in one record, so it must have the default index: 0, 1, 2, …
func (k *keyed) isFrame() bool {
	for i, object := range k.objects {
		n := 0
		for name := range members(object) {
			if n == len(k.inner) || string(name) != k.inner[n] || len(k.objects) == 1 && k.inner[n] != strconv.Itoa(n) {
				return false
			}
			n++
		}
		if n < len(k.inner) || len(k.outer[i]) > maxColumnName {
			return false
		}
	}
	return true
}

// transposed returns a record for each inner key of a frame.
func (k *keyed) transposed() document {
	rows := len(k.inner)
	cells := make([][]byte, 0, len(k.outer)*rows) // (columns, rows)
	for _, object := range k.objects {
		for _, value := range members(object) {
			cells = append(cells, value)
		}
	}
	return framed(k.outer, rows, func(row, column int) []byte { return cells[column*rows+row] })
}

// framed returns an object for each row of a table.
func framed(columns []string, rows int, cell func(row, column int) []byte) document {
	names := make([][]byte, len(columns))
	for i, name := range columns {
		names[i] = append(marshal(name), ':')
	}

	var record []byte
	return document{count: rows, record: func(row int) []byte {
		record = append(record[:0], '{')
		for i, name := range names {
			record = append(record, name...)
			record = append(record, cell(row, i)...)
			record = append(record, ',')
		}
		record[len(record)-1] = '}'
		return record
	}}
}
