package cell

import (
	"encoding/json"
	"slices"
	"strings"
)

// TextList returns the texts of a field that is a JSON list of strings, without those that are null or
// blank. The readers of JSON and Parquet write lists so. Any other field is one text, or none if it is empty.
func TextList(field string) (texts []string, isList bool) {
	if isList = bracketed(field) && json.Unmarshal([]byte(field), &texts) == nil; !isList {
		texts = []string{field}
	}
	for i := range texts {
		texts[i] = strings.TrimSpace(texts[i])
	}
	return slices.DeleteFunc(texts, func(text string) bool { return text == "" }), isList
}

// IsList reports whether a field is a list, as JSON writes it or as Python writes one of strings.
func IsList(field string) bool {
	quote := func(b byte) bool { return b == '\'' || b == '"' }
	return bracketed(field) && (len(field) >= 4 && quote(field[1]) && quote(field[len(field)-2]) || json.Valid([]byte(field)))
}

func bracketed(field string) bool {
	return strings.HasPrefix(field, "[") && strings.HasSuffix(field, "]")
}
