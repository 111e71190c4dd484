package textfile

import (
	"bytes"
	"encoding/json"
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/base/rules"
	"github.com/lockstep-ml/lockstep/internal/format/cell"
)

const (
	// maxPath is the maximum length in bytes of a nested object's dotted path. Objects with longer paths are not
	// descended into, which also limits the depth of nesting.
	maxPath = 256
	// These limits decide when the objects under a key are maps, whose keys are data and not field names. They are maps
	// if they have more than maxSparseKeys distinct keys in total, and the average object has less than 1/sparseness of
	// those keys. Once there are more than maxLearnedKeys keys, the decision is made before the end of the file, to
	// limit memory.
	maxSparseKeys  = 100
	maxLearnedKeys = 10_000
	sparseness     = 10
	// A table may have at most maxColumns columns, and a sparse table at most maxSparseColumns. A table is sparse if
	// its average column has a value in less than 1/sparseness of the records, or in fewer than minValues records.
	maxColumns       = 100_000
	maxSparseColumns = 10_000
	minValues        = 10
)

// ErrTooWide means that the records have too many distinct keys for a table. The keys are probably data, such as IDs.
var ErrTooWide = fmt.Errorf("has too many keys to be read as a table: the limit is %d distinct keys, "+
	"or %d if most records lack most of them", maxColumns, maxSparseColumns)

// Schema describes the structure of the records in a JSON document.
type Schema struct {
	// Root describes the records themselves. Its Members are their top-level keys, and it has none if the records are
	// lists.
	Root Key
	// Layout records how an ambiguous document was interpreted, which depends on JSONOptions.Columns. It is set for an
	// object of objects, and for an object with "columns" and "data". It is empty for other documents.
	Layout string `json:",omitempty"`
}

// Key summarizes the values that occur under one key, across all records of a JSON document.
type Key struct {
	// Path is the key's full dotted path, such as customer.age. Name is the last element of the path.
	Path, Name string
	// Members describes the keys of the nested objects under this key, in order of first appearance.
	Members []*Key `json:",omitempty"`
	// Plain is true if some value is neither an object nor blank (null, "" or []).
	Plain bool `json:",omitempty"`
	// Empty is true if some record is the empty object {}. It is set only on a schema's root.
	Empty bool `json:",omitempty"`
	// Map is true if the keys of the nested objects are data, such as IDs, and not field names. Members is then empty.
	Map bool `json:",omitempty"`
	// Point is true if some value is a JSON number or may have a decimal point. Comma is true if some string is a
	// number only when read with a decimal comma.
	Point, Comma bool `json:",omitempty"`
	// Objects counts the non-empty objects under this key. Values is the total number of their members.
	Objects, Values int64 `json:",omitempty"`

	byName  map[string]*Key
	limited bool // limited is true for a root that stops collecting keys once it has more than maxColumns members.

	// These fields are used only by Merge. byFoldedName indexes the members by normalized name, and files counts the
	// files that have this key.
	byFoldedName map[string]*Key
	files        int
}

// Paths returns the path of each key.
func Paths(keys []*Key) (paths []string) {
	for _, k := range keys {
		paths = append(paths, k.Path)
	}
	return paths
}

// learn adds a record's keys to the schema. It skips a record that is not a valid object, which JSONRows.Next reports
// later.
func (s *Schema) learn(record []byte) error {
	k := &s.Root
	objects := k.Objects
	// Validating JSON is costly, so first try the record without validation. That attempt stops if the record would
	// change the schema, which is rare. Only then is the record validated and processed again.
	if isObject(record) && !k.learn(record, true, false) && json.Valid(record) {
		k.learn(record, true, true)
	}
	k.Empty = k.Empty || k.Objects == objects && isObject(record) && json.Valid(record)
	if k.isFull() {
		return ErrTooWide
	}
	return nil
}

// IsKeyedOrSplit reports whether the document's layout is one of these: records keyed by ID, columns keyed by name, or
// pandas' "split" layout with a separate list of column names.
func (s *Schema) IsKeyedOrSplit() bool {
	return s.Layout == byID || s.Layout == byColumn || s.Layout == namedByColumns
}

// HasOptionalKeys reports whether some record lacks a top-level key that another record has. Call it only on a schema's
// root.
func (k *Key) HasOptionalKeys() bool { return k.Empty || k.Values < k.Objects*int64(len(k.Members)) }

func (k *Key) isFull() bool { return k.limited && len(k.Members) > maxColumns }

// learn adds the members of one JSON object to the key's statistics. If the object has not been validated yet, learn
// stops and returns false at the first member that would change the schema.
func (k *Key) learn(object []byte, top, valid bool) bool {
	var values int64
	for name, value := range members(object) {
		m := k.byName[string(name)]
		values++
		if m == nil && (!valid || k.isFull()) {
			return false
		} else if m == nil {
			m = k.add(string(name), top)
		}
		m.seeDecimalSign(value)
		switch {
		case m.Map:
		case isObject(value) && len(m.Path) <= maxPath:
			if !m.learn(value, false, valid) {
				return false
			}
			m.checkMap(maxLearnedKeys, false)
		case m.Plain, isBlank(value):
		case !valid:
			return false
		default:
			m.Plain = true
		}
	}
	k.Objects += min(values, 1)
	k.Values += values
	return true
}

// seeDecimalSign records whether a value suggests a decimal point or a decimal comma.
func (k *Key) seeDecimalSign(value []byte) {
	const maxNumber = 40 // in bytes
	if k.Point || len(value) == 0 || len(value) > maxNumber {
		return
	}
	switch at := bytes.LastIndexAny(value, ".,"); {
	case value[0] == '-' || value[0]-'0' <= 9:
		k.Point = true
	case at < 0 || at+1 == len(value) || value[at+1]-'0' > 9:
	case value[at] == '.':
		k.Point = true
	case !k.Comma && value[0] == '"':
		var n cell.Numbers
		_, err := n.Read(string(bytes.Trim(value, `" `)))
		k.Comma = err == nil && n.Comma
	}
}

func (k *Key) add(name string, top bool) *Key {
	m := &Key{Path: name, Name: name}
	if !top {
		m.Path = k.Path + "." + name
	}
	if k.byName == nil {
		k.byName = map[string]*Key{}
	}
	k.byName[name], k.Members = m, append(k.Members, m)
	return m
}

// checkMap decides whether the objects under this key are maps, whose keys are data and not field names. They are if
// they have more than maxKeys distinct keys, and the average object has only a small fraction of those. At the end of
// the file, they also are if that many keys all come from a single object.
func (k *Key) checkMap(maxKeys int64, end bool) {
	if keys := int64(len(k.Members)); keys > maxKeys && (sparseness*k.Values < keys*k.Objects || end && k.Objects == 1) {
		k.makeMap()
	}
}

func (k *Key) makeMap() {
	k.Map = true
	k.Members = nil
	k.byName, k.byFoldedName = nil, nil
}

// FindMaps marks the nested objects whose keys are data, such as IDs, and not field names. Call it on a schema's root,
// after all records have been seen.
func (k *Key) FindMaps(v rules.Version) {
	for _, m := range k.Members {
		m.checkMap(maxSparseKeys, true)
		m.FindMaps(v)
		if !v.KeysOfWholeTable() {
			continue
		}

		if leaves, values := m.leaves(); leaves > maxSparseKeys && sparseness*values < leaves*m.Objects {
			m.makeMap()
		}
	}
}

// leaves returns the number of leaf keys at any depth below this key, and the total number of their values.
func (k *Key) leaves() (leaves, values int64) {
	values = k.Values
	for _, m := range k.Members {
		if len(m.Members) == 0 {
			leaves++
			continue
		}

		innerLeaves, innerValues := m.leaves()
		leaves += innerLeaves
		values += innerValues - m.Objects
	}
	return leaves, values
}

// TooWide reports whether a table with this many columns exceeds the limit, which is lower for sparse records. Call it
// only on a schema's root.
func (k *Key) TooWide(columns int) bool {
	if columns <= maxSparseColumns {
		return false
	}

	_, values := k.leaves()
	return columns > maxColumns || values < int64(columns)*max(k.Objects/sparseness, minValues)
}

func isObject(value []byte) bool { return len(value) > 0 && value[0] == '{' }

// isBlank reports whether a JSON value is null, "" or [], which programs write in place of a missing object.
func isBlank(value []byte) bool {
	return string(value) == "null" || string(value) == `""` || string(value) == "[]"
}
