package textfile

import (
	"bytes"
	"encoding/json"
	"iter"
	"maps"
	"slices"
)

// Parents yields the paths of the objects that a path may lead through, the innermost first: a.b and a for a.b.c.
func Parents(path string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for end := min(len(path)-1, maxPath); end >= 0; end-- {
			if path[end] == '.' && !yield(path[:end]) {
				return
			}
		}
	}
}

// Select makes the values at these paths the columns, instead of the keys of the records. A key with
// a dot takes precedence over a member with the same path. Lists of objects get one spelling.
func (s *JSONRows) Select(paths []string) {
	s.SetNames(paths)
	s.parents = map[string]bool{}
	for _, path := range paths {
		for parent := range Parents(path) {
			s.parents[parent] = true
		}
	}
}

// setFields sets the fields that a valid object has. The paths of its members begin with prefix.
func (s *JSONRows) setFields(object, prefix []byte) {
	if len(s.parents) > 0 {
		for name, value := range members(object) {
			if path := append(prefix, name...); isObject(value) && s.parents[string(path)] {
				s.setFields(value, append(path, '.'))
			}
		}
	}
	for name, value := range members(object) {
		if at, known := s.columns[string(append(prefix, name...))]; known {
			if s.parents != nil && listsObjects(value) {
				value = respell(value)
			}
			s.fields[at] = s.text(value)
		}
	}
}

// listsObjects reports whether a value is a list that begins with an object.
func listsObjects(value []byte) bool {
	return len(value) > 0 && value[0] == '[' && isObject(bytes.TrimSpace(value[1:]))
}

// respell writes a valid value as the reader of Parquet does: with a space only behind commas and colons, and without needless escapes.
func respell(value []byte) []byte {
	out := make([]byte, 0, len(value))
	for i := 0; i < len(value); i++ {
		switch c := value[i]; {
		case c == '"':
			text := value[i:stringEnd(value, i)]
			if i += len(text) - 1; bytes.IndexByte(text, '\\') >= 0 {
				text = marshal(string(unquote(text)))
			}
			out = append(out, text...)
		case c == ',', c == ':':
			out = append(out, c, ' ')
		case c > ' ':
			out = append(out, c)
		}
	}
	return out
}

// marshal returns a value as JSON, or nothing if it has no such form.
func marshal(value any) []byte {
	var text bytes.Buffer
	e := json.NewEncoder(&text)
	e.SetEscapeHTML(false)
	_ = e.Encode(value) // it writes nothing then
	return bytes.TrimSpace(text.Bytes())
}

// Nested is an object or a list of objects, as the field that JSONRows makes of it.
type Nested struct{ text []byte } // shared with the objects around it

// IsObject reports whether n is not a list.
func (n Nested) IsObject() bool { return isObject(n.text) }

// String returns the field.
func (n Nested) String() string { return string(n.text) }

// Flatten returns a record that also has the members of its objects, under their paths, as Select finds them. Objects and
// lists of objects become Nested. text is the JSON that the record was decoded from, which has the order of their keys, or nil.
func Flatten(record map[string]any, text []byte) map[string]any {
	for _, value := range record {
		if isNested(value) {
			flat := make(map[string]any, len(record))
			flatten(flat, "", record, text)
			return flat
		}
	}
	return record
}

func isNested(value any) bool {
	if list, ok := value.([]any); ok && len(list) > 0 {
		value = list[0]
	}
	_, ok := value.(map[string]any)
	return ok
}

func flatten(flat map[string]any, prefix string, object map[string]any, text []byte) {
	texts := map[string][]byte{}
	for name, value := range members(text) {
		texts[string(name)] = value
	}
	for _, name := range slices.Sorted(maps.Keys(object)) { // a.b follows a, and so takes precedence
		path, value, text := prefix+name, object[name], texts[name]
		if flat[path] = value; !isNested(value) {
			continue
		}
		if inner, ok := value.(map[string]any); ok && len(path) <= maxPath {
			flatten(flat, path+".", inner, text)
		}
		if text == nil {
			text = respell(marshal(value))
		} else if listsObjects(text) {
			text = respell(text)
		}
		if len(text) > 0 {
			flat[path] = Nested{text}
		}
	}
}
