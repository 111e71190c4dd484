package textfile

import (
	"bytes"
	"encoding/json"
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/base/rules"
	"github.com/lockstep-ml/lockstep/internal/format/cell"
)

const (
	// maxPath bounds the bytes of the path of an object whose members are read, and so the depth of nesting.
	maxPath = 256
	// An object is a map if it has more than maxSparseKeys keys in all, and on average fewer than one in
	// sparseness of them. From maxLearnedKeys on, that is decided before the end of the file, to bound the memory.
	maxSparseKeys  = 100
	maxLearnedKeys = 10_000
	sparseness     = 10
	// A table has at most maxColumns columns, and maxSparseColumns if the average column has a value in fewer than
	// one in sparseness of the records, or in fewer than minValues.
	maxColumns       = 100_000
	maxSparseColumns = 10_000
	minValues        = 10
)

// ErrTooWide means that the keys of the records are probably data.
var ErrTooWide = fmt.Errorf("has too many keys: a JSON table may have %d columns, or %d if few records share them", maxColumns, maxSparseColumns)

// Schema describes the records of a document.
type Schema struct {
	// Root has their keys as its Members; none if they are lists.
	Root Key
	// Layout says how an object of objects, or one with "columns" and "data", is read, which depends on JSONOptions.Columns. Other documents have "".
	Layout string `json:",omitempty"`
}

// Key describes the values that the records of a document have under one key.
type Key struct {
	// Path has the keys that lead to it, with dots between them: customer.age. Name is the last of them.
	Path, Name string
	// Members are the keys of those values that are objects, in the order of their first use.
	Members []*Key `json:",omitempty"`
	// Plain means that some value is neither an object nor blank.
	Plain bool `json:",omitempty"`
	// Empty means that some record is {}. Only a root has it.
	Empty bool `json:",omitempty"`
	// Map means that the keys of its objects are data, such as ids. It has no Members then.
	Map bool `json:",omitempty"`
	// Point means that some value is a JSON number, or may have a decimal point. Comma means that some string is a
	// number only with a decimal comma.
	Point, Comma bool `json:",omitempty"`
	// Objects counts the objects that are not empty, and Values all their members.
	Objects, Values int64 `json:",omitempty"`

	byName  map[string]*Key
	limited bool // it is a root that stops learning beyond maxColumns members

	// Of a merged key.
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

// learn adds the keys of a record, if it is a valid object. Next reports a bad one.
func (s *Schema) learn(record []byte) error {
	k := &s.Root
	objects := k.Objects
	if isObject(record) && !k.learn(record, true, false) && json.Valid(record) { // few records bring anything new
		k.learn(record, true, true)
	}
	k.Empty = k.Empty || k.Objects == objects && isObject(record) && json.Valid(record)
	if k.isFull() {
		return ErrTooWide
	}
	return nil
}

// IsKeyedOrSplit reports whether the document has records by id, columns by name, or names apart from its rows.
func (s *Schema) IsKeyedOrSplit() bool {
	return s.Layout == byID || s.Layout == byColumn || s.Layout == namedByColumns
}

// HasOptionalKeys reports whether some record lacks a key that another has. k is a root.
func (k *Key) HasOptionalKeys() bool { return k.Empty || k.Values < k.Objects*int64(len(k.Members)) }

func (k *Key) isFull() bool { return k.limited && len(k.Members) > maxColumns }

// learn counts the members of an object. Unless that is known to be valid, it returns false at the first that would change the schema.
func (k *Key) learn(object []byte, top, valid bool) bool {
	var values int64
	for name, value := range members(object) {
		m := k.byName[string(name)]
		if values++; m == nil && (!valid || k.isFull()) {
			return false
		} else if m == nil {
			m = k.add(string(name), top)
		}
		switch m.seeDecimalSign(value); {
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

// seeDecimalSign sets Point and Comma.
func (k *Key) seeDecimalSign(value []byte) {
	const maxNumber = 40 // bytes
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

// checkMap makes k a map if it has more than maxKeys keys, which are sparse or, in the end, all of one object.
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

// FindMaps marks the maps below a root that has seen all records.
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

// leaves counts the keys without members at any depth below k, and their values.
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

// TooWide reports whether a number of columns is beyond the limit for the records of a root.
func (k *Key) TooWide(columns int) bool {
	if columns <= maxSparseColumns {
		return false
	}

	_, values := k.leaves()
	return columns > maxColumns || values < int64(columns)*max(k.Objects/sparseness, minValues)
}

func isObject(value []byte) bool { return len(value) > 0 && value[0] == '{' }

// isBlank reports whether a value is one that programs write where there is no object.
func isBlank(value []byte) bool {
	return string(value) == "null" || string(value) == `""` || string(value) == "[]"
}
