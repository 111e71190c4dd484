package cell

import (
	"encoding/json"
	"slices"
	"strings"
)

// TextList returns the texts of a field that is a JSON list of strings, without those that are null or
// blank. The readers of JSON and Parquet write lists so. Any other field is one text, or none if it is blank.
// Texts keep the white space around them.
func TextList(field string) (texts []string, isList bool) {
	list := strings.TrimSpace(field)
	if isList = bracketed(list) && json.Unmarshal([]byte(list), &texts) == nil; !isList {
		texts = []string{field}
	}
	return slices.DeleteFunc(texts, func(text string) bool { return strings.TrimSpace(text) == "" }), isList
}

// IsList reports whether a field is a list, as JSON writes it or as Python writes one of strings.
func IsList(field string) bool {
	field = strings.TrimSpace(field)
	quote := func(b byte) bool { return b == '\'' || b == '"' }
	return bracketed(field) && (len(field) >= 4 && quote(field[1]) && quote(field[len(field)-2]) || json.Valid([]byte(field)))
}

func bracketed(field string) bool {
	return strings.HasPrefix(field, "[") && strings.HasSuffix(field, "]")
}
