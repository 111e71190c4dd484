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
	// spacedNames matches a first line of quoted names with single spaces between them.
	spacedNames = regexp.MustCompile(`^"[^"\n]*"( "[^"\n]*")+\r?\n`)
	// quotedStarts matches two lines that begin with a quote.
	quotedStarts = regexp.MustCompile(`^".*\n"`)
)

// layoutOfR recognizes what R's write.table writes and other programs do not: spaces between quoted names, or
// row names in a first column for which the header has no field. Otherwise it returns the given format.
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

// areNames reports whether a line was split at its separator: a wrong one leaves a single field, or quotes.
func areNames(header []string) bool {
	return len(header) > 1 && !slices.ContainsFunc(header, func(name string) bool { return strings.Contains(name, `"`) })
}

// hasRowNames reports whether the first rows have one field more than the header, and begin with a name of their
// own. Without quotes the names must count the rows, and the rows end with a value other than a remark.
// A row of words above numbers is the header, below a title.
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
