package tabular

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"
)

// DefaultMissing are the words that mean missing in every column, unless the job says
// which do.
func DefaultMissing() []string { return []string{"", "NA", "NaN", "nan", "null"} }

// MissingNumber reports whether a field is one that programs and people write where a
// number is missing. In a column of words it may be a word.
func MissingNumber(field string) bool {
	if len(field) > 1 && field[1]-'0' <= 9 { // a negative number
		return false
	}
	switch strings.ToLower(field) {
	case "", "?", "-", "--", "n/a", "#n/a", "na", "<na>", "nan", "null", "none", "nil", "missing", "unknown":
		return true
	}
	return false
}

// Missing reports whether a field of a column holds no value.
func (r *Rows) Missing(at int, field string) bool {
	c := &r.Columns[at]
	if field == "" && r.typed || slices.Contains(r.Options.MissingWords, field) || r.Options.Invalid != nil && r.Options.Invalid(r.Names[at], field) {
		return true
	}
	return c.isNumber && r.Options.UsualMissing && field != "" && (field[0] < '0' || field[0] > '9') && MissingNumber(field)
}

// CheckText refuses a field that is not text.
func (r *Rows) CheckText(name, field string) error {
	if utf8.ValidString(field) {
		return nil
	}
	return r.Source.NotUTF8(r.Line, fmt.Sprintf("column %q: ", name), field)
}
