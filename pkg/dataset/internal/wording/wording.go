// Package wording formats counts, shapes and lists for the errors and warnings of pkg/dataset, so
// that its readers, encoders and summaries word them alike. All functions are pure, and their
// results are short enough for one line.
package wording

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
)

// Plural is "1 record", "2 records".
func Plural(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// Shape is "(1, 28, 28)".
func Shape(dims []int) string {
	s := make([]string, len(dims))
	for i, d := range dims {
		s[i] = fmt.Sprint(d)
	}
	return "(" + strings.Join(s, ", ") + ")"
}

// ClipList lists names for a message, the first ones if they are many.
func ClipList(names []string) string {
	const most = 30
	if len(names) > most {
		return fmt.Sprintf("%s and %d more", ClipList(names[:most]), len(names)-most)
	}
	return strings.ReplaceAll(strings.Join(names, ", "), "\n", `\n`) // a name must not begin a line of the message
}

// SameFor returns a sentence that extends a warning to other columns, or "" if there are none.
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

// plainName and keyword match the names that YAML reads as they are, and the exceptions.
var (
	plainName = unicode15.MustCompile(`^[\pL_]([\pL\d_. -]*[\pL\d_])?$`)
	keyword   = regexp.MustCompile(`(?i)^(true|false|null)$`)
)

// YAML writes a name for a job file, in quotes if it needs them.
func YAML(name string) string {
	if plainName.MatchString(name) && !keyword.MatchString(name) {
		return name
	}
	return strconv.Quote(name)
}

// Are is "1 row is", "2 rows are".
func Are(n int, one, many string) string {
	if n == 1 {
		return "1 " + one + " is"
	}
	return fmt.Sprintf("%d %s are", n, many)
}
