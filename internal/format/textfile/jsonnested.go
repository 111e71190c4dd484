package textfile

import (
	"bytes"
	"encoding/json"
	"iter"
	"maps"
	"slices"
)

// Parents yields the prefixes of a dotted path, longest first. For a.b.c it yields a.b and then a.
func Parents(path string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for end := min(len(path)-1, maxPath); end >= 0; end-- {
			if path[end] == '.' && !yield(path[:end]) {
				return
			}
		}
	}
}

// Select chooses the columns by dotted paths into nested objects, instead of by top-level keys. A literal key with a
// dot, such as "a.b", takes precedence over a nested member with the same path. Lists of objects are returned with
// normalized spacing.
func (s *JSONRows) Select(paths []string) {
	s.SetNames(paths)
	s.parents = map[string]bool{}
	for _, path := range paths {
		for parent := range Parents(path) {
			s.parents[parent] = true
		}
	}
}

// setFields copies the values of a valid JSON object into the current row, descending into nested objects. prefix is
// the dotted path of the object, including a trailing dot, or empty at the top level.
func (s *JSONRows) setFields(object, prefix []byte) {
	// Fill in the nested members first, so that a literal key with a dot overwrites a member with the same path.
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
				value = reformatJSON(value)
			}
			s.fields[at] = s.text(value)
		}
	}
}

// listsObjects reports whether a value is a list that begins with an object.
func listsObjects(value []byte) bool {
	return len(value) > 0 && value[0] == '[' && isObject(bytes.TrimSpace(value[1:]))
}

// reformatJSON reformats valid JSON in the style of the Parquet reader, so that both formats give the same text. That
// style has a space only after commas and colons, and no unnecessary escapes.
func reformatJSON(value []byte) []byte {
	out := make([]byte, 0, len(value))
	for i := 0; i < len(value); i++ {
		switch c := value[i]; {
		case c == '"':
			text := value[i:stringEnd(value, i)]
			i += len(text) - 1
			if bytes.IndexByte(text, '\\') >= 0 {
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

// marshal encodes a value as JSON. It returns an empty result if the value cannot be encoded.
func marshal(value any) []byte {
	var text bytes.Buffer
	e := json.NewEncoder(&text)
	e.SetEscapeHTML(false)
	_ = e.Encode(value) // Ignore the error: Encode writes nothing when it fails.
	return bytes.TrimSpace(text.Bytes())
}

// Nested holds a JSON object or a list of objects, as the text that JSONRows would return for it.
type Nested struct{ text []byte } // The text may share memory with the text of the enclosing objects.

// IsObject reports whether the value is an object, and not a list of objects.
func (n Nested) IsObject() bool { return isObject(n.text) }

// String returns the value's JSON text.
func (n Nested) String() string { return string(n.text) }

// Flatten returns a record in which every nested member is also available under its dotted path, matching the columns
// of [JSONRows.Select]. Objects and lists of objects are replaced by [Nested] values. The second argument is the JSON
// text from which the record was decoded. It preserves the order of nested keys, and may be nil.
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
	// In sorted order, a literal key "a.b" comes after "a", so it overwrites the nested member with the same path.
	for _, name := range slices.Sorted(maps.Keys(object)) {
		path, value, text := prefix+name, object[name], texts[name]
		flat[path] = value
		if !isNested(value) {
			continue
		}
		if inner, ok := value.(map[string]any); ok && len(path) <= maxPath {
			flatten(flat, path+".", inner, text)
		}
		if text == nil {
			text = reformatJSON(marshal(value))
		} else if listsObjects(text) {
			text = reformatJSON(text)
		}
		if len(text) > 0 {
			flat[path] = Nested{text}
		}
	}
}
