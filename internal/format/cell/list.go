package cell

import (
	"encoding/json"
	"slices"
	"strings"
)

// TextList returns the strings of a field that holds a JSON list of strings, which is how the JSON and Parquet readers
// represent lists. Any other field counts as a single string. Null and blank strings are dropped, and the others keep
// their surrounding white space.
func TextList(field string) (texts []string, isList bool) {
	list := strings.TrimSpace(field)
	isList = bracketed(list) && json.Unmarshal([]byte(list), &texts) == nil
	if !isList {
		texts = []string{field}
	}
	return slices.DeleteFunc(texts, func(text string) bool { return strings.TrimSpace(text) == "" }), isList
}

// IsList reports whether a field is a JSON list or a Python list of strings.
func IsList(field string) bool {
	field = strings.TrimSpace(field)
	quote := func(b byte) bool { return b == '\'' || b == '"' }
	return bracketed(field) && (len(field) >= 4 && quote(field[1]) && quote(field[len(field)-2]) || json.Valid([]byte(field)))
}

func bracketed(field string) bool {
	return strings.HasPrefix(field, "[") && strings.HasSuffix(field, "]")
}
