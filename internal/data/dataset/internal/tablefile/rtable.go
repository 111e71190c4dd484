package tablefile

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/format/cell"
	"github.com/lockstep-ml/lockstep/internal/format/textfile"
)

var (
	// spacedNames matches a first line that consists of quoted column names separated by single spaces.
	spacedNames = regexp.MustCompile(`^"[^"\n]*"( "[^"\n]*")+\r?\n`)
	// quotedStarts matches a file whose first two lines both begin with a quote.
	quotedStarts = regexp.MustCompile(`^".*\n"`)
)

// layoutOfR recognizes two features that are specific to R's write.table: quoted names separated by spaces, and a first
// column of row names for which the header has no field. If it finds neither, it returns the given format and ok is
// false.
func (f *file) layoutOfR(given textfile.Format, head []byte) (_ textfile.Format, rowNames, ok bool) {
	if !f.Options.Header || !given.Quotes || !f.Options.Rules.TablesOfR() {
		return given, false, false
	}
	if header, err := headRows(head, given).Next(); err == nil && areNames(header) {
		rowNames = hasRowNames(head, given)
		return given, rowNames, rowNames
	}
	if spaced := (textfile.Format{Separator: ' ', Quotes: true}); spacedNames.Match(head) {
		return spaced, hasRowNames(head, spaced), true
	}
	for _, separator := range []rune{'\t', ',', ';', ' '} {
		if try := (textfile.Format{Separator: separator, Quotes: true}); hasRowNames(head, try) {
			return try, true, true
		}
	}
	return given, false, false
}

// areNames reports whether header looks as if it was split at the correct separator. A wrong separator leaves a single
// field, or leaves quotes inside the fields.
func areNames(header []string) bool {
	return len(header) > 1 && !slices.ContainsFunc(header, func(name string) bool { return strings.Contains(name, `"`) })
}

// hasRowNames reports whether the first column holds R-style row names. That is the case if each of the first rows has
// one more field than the header and begins with a unique name. Unquoted names must be the row numbers, and the last
// field must then be a real value rather than a remark.
//
// It returns false if the second line has only words and the later lines have numbers. The second line is then the real
// header, and the first line is a title.
func hasRowNames(head []byte, format textfile.Format) bool {
	rows, quoted := headRows(head, format), quotedStarts.Match(head)
	header, err := rows.Next()
	width, names, values := len(header)+1, map[string]bool{}, map[string]bool{}
	if err != nil || !areNames(header) {
		return false
	}
	numbers, words := false, false
	for len(names) < sniffRows {
		fields, err := rows.Next()
		if err != nil {
			break
		}
		if len(fields) != width || names[fields[0]] || !quoted && fields[0] != strconv.Itoa(len(names)+1) {
			return false
		}
		if len(names) == 0 {
			words = !slices.ContainsFunc(fields, func(s string) bool { return isNumber(s) || s != "" && cell.MissingNumber(s) })
		}
		last := fields[width-1]
		names[fields[0]], values[last], numbers = true, true, numbers || isNumber(last)
	}
	return len(names) > 1 && !values[""] && !(words && numbers) && (quoted || numbers || format.Separator == ' ')
}
