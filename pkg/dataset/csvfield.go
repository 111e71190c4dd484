package dataset

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"unicode/utf8"
)

// defaultMissing are the words that mean missing in every column, unless the job says
// which do.
func defaultMissing() []string { return []string{"", "NA", "NaN", "nan", "null"} }

// missingNumber reports whether a field is one that programs and people write where a
// number is missing. In a column of words it may be a word.
func missingNumber(field string) bool {
	switch strings.ToLower(field) {
	case "", "?", "-", "--", "n/a", "#n/a", "na", "<na>", "nan", "null", "none", "nil", "missing", "unknown":
		return true
	}
	return false
}

// missing reports whether a field of a column holds no value.
func (r *csvRows) missing(at int, field string) bool {
	c := &r.columns[at]
	if slices.Contains(r.opts.MissingWords, field) {
		return true
	}
	return c.isNumber && r.opts.usualMissing && field != "" && (field[0] < '0' || field[0] > '9') && missingNumber(field)
}

func finite(v float64) bool { return !math.IsNaN(v) && !math.IsInf(v, 0) }

// checkText refuses a field that is not text.
func (r *csvRows) checkText(name, field string) error {
	if utf8.ValidString(field) {
		return nil
	}
	return r.src.notUTF8(r.line, fmt.Sprintf("column %q: ", name), field)
}

// checkMissing refuses a missing value that must not be.
func (o *CSV) checkMissing(rows *csvRows, name, field string) error {
	what, others := "column", "mean, zero or drop"
	switch {
	case len(o.Inputs) > 0 && o.kind(name) == colText: // a text of no tokens
		return nil
	case o.Missing == "error" && rows.noRecord() != "":
		return rows.src.badLine(rows.line, "column %q is missing (%q); remove the line if it %s", name, field, rows.noRecord())
	case o.unlabelled && (o.Missing == "error" || o.Missing == "drop"):
		return rows.src.badLine(rows.line, "column %q is missing (%q); fill it in: the model knows no records without it", name, field)
	case o.isTarget(name) && !o.echo:
		what, others = "target", "drop"
	case name == o.Weight:
		what, others = "weight", "drop"
	case o.Missing != "error":
		return nil
	}
	if o.echo {
		others = "drop, last, mean or zero"
	}
	if field != "" && o.kind(name) != colNumber {
		others += fmt.Sprintf(`; if %q is a value, set missing_words: [""]`, field)
	}
	return rows.src.badLine(rows.line, "%s %q is missing (%q); fill it in, or set missing: %s", what, name, field, others)
}

// clipList lists names for a message, the first ones if they are many.
func clipList(names []string) string {
	const most = 30
	if len(names) > most {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:most], ", "), len(names)-most)
	}
	return strings.Join(names, ", ")
}

// clip shortens a field for a message.
func clip(s string) string {
	if len(s) > 40 {
		return s[:37] + "..."
	}
	return s
}
