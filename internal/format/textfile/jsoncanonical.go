package textfile

import (
	"encoding/json"
	"maps"
	"strings"
	"unicode/utf8"
)

// Canonical normalizes a field that holds a JSON object or a list of objects, so that its text is the same in every
// file format. It sorts keys, omits null members, writes 1.0 as 1, and converts the entries of a Parquet map to an
// object. It returns other fields unchanged.
func Canonical(field string) string {
	if field == "" || field[0] != '{' && field[0] != '[' {
		return field
	}
	if text := []byte(field); !isObject(text) && !listsObjects(text) || !json.Valid(text) || !utf8.Valid(text) {
		return field
	}
	var value any
	d := json.NewDecoder(strings.NewReader(field))
	d.UseNumber()
	if d.Decode(&value) != nil {
		return field
	}
	return string(reformatJSON(marshal(canonical(value))))
}

func canonical(value any) any {
	switch v := value.(type) {
	case json.Number:
		// Leave integers as text, so that long ones keep all their digits.
		if x, err := v.Float64(); err == nil && strings.ContainsAny(string(v), ".eE") {
			return x
		}
	case []any:
		if object := objectOfEntries(v); object != nil {
			return canonical(object)
		}
		for i := range v {
			v[i] = canonical(v[i])
		}
	case map[string]any:
		maps.DeleteFunc(v, func(_ string, member any) bool { return member == nil })
		if len(v) == 0 {
			return []any{} // An empty Parquet map is read as [], so an empty object must give the same text.
		}
		for key := range v {
			v[key] = canonical(v[key])
		}
	}
	return value
}

// objectOfEntries converts a list of map entries, such as [{"key": "a", "value": 1}], to an object. It returns nil if
// the list has another form or repeats a key.
func objectOfEntries(list []any) map[string]any {
	object := map[string]any{}
	for i, item := range list {
		entry, _ := item.(map[string]any)
		key, hasKey := entry["key"].(string)
		value, hasValue := entry["value"]
		object[key] = value
		if !hasKey || !hasValue || len(entry) != 2 || len(object) != i+1 {
			return nil
		}
	}
	return object
}
