package textfile

import (
	"cmp"
	"encoding/json"
	"slices"
	"strconv"
)

// These are the ways in which a JSON object of objects can be interpreted.
const (
	oneRecord = "record"    // {"customer": {"age": 30}, "order": {"total": 5}}
	byID      = "by id"     // {"u1": {"age": 30}, "u2": {"age": 41}}
	byColumn  = "by column" // {"age": {"0": 30, "1": 41}}, which pandas writes by default
)

const (
	// maxFieldNames is the number of keys above which an object's keys may be row IDs, even if they look like field
	// names.
	maxFieldNames = 20
	// maxColumnName is the maximum length of a column name in a pandas-style document, in bytes. The limit is needed
	// because the name is copied into every record.
	maxColumnName = 4096
)

// hasOnlyObjects reports whether a JSON object has at least one member, and all of its members are objects.
func hasOnlyObjects(object []byte) (found bool) {
	for _, value := range members(object) {
		if !isObject(value) {
			return false
		}
		found = true
	}
	return found
}

// keyed is a parsed JSON object whose values are all objects.
type keyed struct {
	outer   []string
	objects []json.RawMessage // objects holds the value of each outer key.
	inner   []string          // inner lists the distinct keys of the inner objects.
}

// keyedRecords returns the records of a JSON object of objects. The keys that serve as row IDs do not become a column.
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

// layout decides whether the outer keys, the inner keys or neither are row IDs. Keys that match the expected columns
// are not IDs. If that does not decide it, the keys that look more like IDs are chosen.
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

// idScore rates how much a set of keys looks like row IDs. It returns 2 if all keys begin with a digit, 1 if there are
// many keys, and 0 otherwise.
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

// hasMember reports whether some expected column has a path of the form outer.inner in this object. That shows that the
// object is a single nested record.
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

// isFrame reports whether all inner objects have the same keys in the same order, as the columns of a pandas DataFrame
// do. A single inner object could just as well be a map within one record, so it counts only if its keys are the
// default index 0, 1, 2, ….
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

// transposed converts a column-oriented DataFrame to records, with one record for each inner key.
func (k *keyed) transposed() document {
	rows := len(k.inner)
	cells := make([][]byte, 0, len(k.outer)*rows) // The cells are stored column by column.
	for _, object := range k.objects {
		for _, value := range members(object) {
			cells = append(cells, value)
		}
	}
	return framed(k.outer, rows, func(row, column int) []byte { return cells[column*rows+row] })
}

// framed returns a document that presents each row of a table as a JSON object, with the column names as keys.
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
