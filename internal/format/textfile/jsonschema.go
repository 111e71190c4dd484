package textfile

import (
	"bytes"
	"encoding/json"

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
)

// Key describes the values that the records of a document have under one key.
type Key struct {
	// Path has the keys that lead to it, with dots between them: customer.age.
	Path string
	// Members are the keys of those values that are objects, in the order of their first use.
	Members []*Key `json:",omitempty"`
	// Plain means that some value is neither an object nor blank.
	Plain bool `json:",omitempty"`
	// Map means that the keys of its objects are data, such as ids. It has no Members then.
	Map bool `json:",omitempty"`
	// Point means that some value is a JSON number, or may have a decimal point. Comma means that some string is a
	// number only with a decimal comma.
	Point, Comma bool `json:",omitempty"`

	byName          map[string]*Key
	objects, values int64 // the objects that are not empty, and all their members
}

// Paths returns the path of each key.
func Paths(keys []*Key) (paths []string) {
	for _, k := range keys {
		paths = append(paths, k.Path)
	}
	return paths
}

// learnRecord adds the keys of a record, if it is a valid object. Next reports a bad one.
func (k *Key) learnRecord(record []byte) {
	if isObject(record) && !k.learn(record, true, false) && json.Valid(record) { // few records bring anything new
		k.learn(record, true, true)
	}
}

// learn counts the members of an object. Unless that is known to be valid, it returns false at the first that would change the schema.
func (k *Key) learn(object []byte, top, valid bool) bool {
	var values int64
	for name, value := range members(object) {
		m := k.byName[string(name)]
		if values++; m == nil && !valid {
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
	k.objects, k.values = k.objects+min(values, 1), k.values+values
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
	m := &Key{Path: name}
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
	if keys := int64(len(k.Members)); keys > maxKeys && (sparseness*k.values < keys*k.objects || end && k.objects == 1) {
		k.Map, k.Members, k.byName = true, nil, nil
	}
}

// findMaps is called after the last record.
func (k *Key) findMaps() {
	for _, m := range k.Members {
		m.checkMap(maxSparseKeys, true)
		m.findMaps()
	}
}

func isObject(value []byte) bool { return len(value) > 0 && value[0] == '{' }

// isBlank reports whether a value is one that programs write where there is no object.
func isBlank(value []byte) bool {
	return string(value) == "null" || string(value) == `""` || string(value) == "[]"
}
