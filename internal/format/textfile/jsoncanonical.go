package textfile

import (
	"encoding/json"
	"maps"
	"strings"
	"unicode/utf8"
)

// Canonical gives a field that is a JSON object, or a list of objects, one spelling for all formats: keys are sorted,
// null members are left out, 1.0 is 1, and the entries of a Parquet map are an object. Other fields stay as they are.
func Canonical(field string) string {
	if field == "" || field[0] != '{' && field[0] != '[' {
		return field
	}
	if text := []byte(field); !isObject(text) && !listsObjects(text) || !json.Valid(text) || !utf8.Valid(text) {
		return field
	}
	var value any
	d := json.NewDecoder(strings.NewReader(field))
	if d.UseNumber(); d.Decode(&value) != nil {
		return field
	}
	return string(respell(marshal(canonical(value))))
}

func canonical(value any) any {
	switch v := value.(type) {
	case json.Number:
		if x, err := v.Float64(); err == nil && strings.ContainsAny(string(v), ".eE") { // long integers keep their digits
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
		if maps.DeleteFunc(v, func(_ string, member any) bool { return member == nil }); len(v) == 0 {
			return []any{} // as Parquet's empty map
		}
		for key := range v {
			v[key] = canonical(v[key])
		}
	}
	return value
}

// objectOfEntries returns the object for a list such as [{"key": "a", "value": 1}] without repeated keys, or else nil.
func objectOfEntries(list []any) map[string]any {
	object := map[string]any{}
	for i, item := range list {
		entry, _ := item.(map[string]any)
		key, hasKey := entry["key"].(string)
		value, hasValue := entry["value"]
		if object[key] = value; !hasKey || !hasValue || len(entry) != 2 || len(object) != i+1 {
			return nil
		}
	}
	return object
}
