// Package wording formats counts, shapes and lists for the errors and warnings of internal/data/dataset, so that all of its
// messages are worded consistently. The functions are pure, and their results fit on one line.
package wording

import (
	"encoding/json"
	"fmt"
	"image"
	"reflect"
	"regexp"
	"strconv"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
)

// Plural formats a count with its noun, as in "1 record" or "2 records".
func Plural(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// Shape formats the dimensions of a tensor, as in "(1, 28, 28)".
func Shape(dims []int) string {
	s := make([]string, len(dims))
	for i, d := range dims {
		s[i] = fmt.Sprint(d)
	}
	return "(" + strings.Join(s, ", ") + ")"
}

// ClipList joins names with commas for a message. It lists at most 30, and reports how many more there are.
func ClipList(names []string) string {
	const most = 30
	if len(names) > most {
		return fmt.Sprintf("%s and %d more", ClipList(names[:most]), len(names)-most)
	}
	// Escape newlines, so that a name cannot start a new line in the message.
	return strings.ReplaceAll(strings.Join(names, ", "), "\n", `\n`)
}

// SameFor returns a sentence to append to a warning, which states that it also applies to the given columns. It returns
// "" if there are none.
func SameFor(columns []string) string {
	if len(columns) == 0 {
		return ""
	}
	return ". The same holds for " + ClipList(columns)
}

// Clip shortens a field for a message.
func Clip(s string) string {
	if len(s) > 40 {
		return s[:37] + "..."
	}
	return s
}

// plainName matches the names that need no quotes in YAML. keyword matches the exceptions, which YAML would read as a
// boolean or as null.
var (
	plainName = unicode15.CompileOnce(`^[\pL_]([\pL\d_. -]*[\pL\d_])?$`)
	keyword   = regexp.MustCompile(`(?i)^(true|false|null)$`)
)

// YAML formats a name for use in a job file, and quotes it if necessary.
func YAML(name string) string {
	if plainName().MatchString(name) && !keyword.MatchString(name) {
		return name
	}
	return strconv.Quote(name)
}

// Kind describes what a value of a record is, as in "a list of strings". It uses the words of JSON instead of Go's type
// names, because most records come from JSON requests or from Python.
func Kind(v any) string {
	switch v := v.(type) {
	case nil:
		return "null"
	case json.Number:
		return "a number"
	case []byte:
		return "binary data"
	case []string:
		return "a list of strings"
	case []int, []int32, []int64:
		return "a list of integers"
	case []float32, []float64:
		return "a list of numbers"
	case image.Image:
		return "an image"
	case interface{ IsObject() bool }: // textfile.Nested
		if v.IsObject() {
			return "an object"
		}
		return "a nested list"
	}

	value := reflect.ValueOf(v)
	switch value.Kind() {
	case reflect.String:
		return "a string"
	case reflect.Bool:
		return "a boolean"
	case reflect.Slice, reflect.Array:
		return "a list"
	case reflect.Map:
		return "an object"
	case reflect.Struct:
		return "a struct"
	case reflect.Pointer:
		return "a pointer"
	}
	if value.CanInt() || value.CanUint() || value.CanFloat() {
		return "a number"
	}
	return "a value of another type"
}

// Are formats a count with its noun and the matching verb, as in "1 row is" or "2 rows are".
func Are(n int, one, many string) string {
	if n == 1 {
		return "1 " + one + " is"
	}
	return fmt.Sprintf("%d %s are", n, many)
}
