package tablefile

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/format/textfile"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// checkAligned detects a table whose fields are separated by spaces, which would be read as a single column, and tells
// the user how to convert it. This is an error if the caller wants specific columns, and a warning otherwise.
func (f *file) checkAligned(head []byte, format textfile.Format, wanted []shard.Column) error {
	if len(f.names) != 1 || !f.Options.Header || slices.ContainsFunc(wanted, func(c shard.Column) bool { return findColumn(f.names, c.Name) >= 0 }) {
		return nil
	}
	gap := gapOf(firstRows(head, format))
	if gap == "" {
		return nil
	}
	script := remedy.ShellWord("s/^ +|[[:space:]]+$//g; s/" + gap + "/|/g")
	advice := "is read as one column, but its fields seem to be separated by spaces; convert it with `sed -E " + script + " FILE > table.csv`"
	if len(wanted) > 0 {
		return f.Source.NoColumnf("%q: the file %s", wanted[0].Name, advice)
	}
	f.note("aligned", 0, "the file %s", advice)
	return nil
}

// gapOf returns a regular expression for a run of spaces that splits all rows into the same number of fields, or "" if
// there is none. Single spaces also occur inside names and addresses. So unless some row has a wider gap, gapOf
// requires at least three fields, two of which must be numbers.
func gapOf(rows [][]string) string {
	if len(rows) < 3 {
		return ""
	}
	last, numbers := strings.Fields(rows[len(rows)-1][0]), 0
	for _, field := range last {
		if _, err := strconv.ParseFloat(field, 64); err == nil {
			numbers++
		}
	}
	padded := slices.ContainsFunc(rows, func(row []string) bool { return strings.Contains(row[0], "  ") })
	if !padded && (len(last) < 3 || numbers < 2) {
		return ""
	}
	for _, gap := range []string{" +", " {2,}"} {
		pattern := regexp.MustCompile(gap)
		gaps := func(row []string) int { return len(pattern.FindAllStringIndex(row[0], -1)) }
		if n := gaps(rows[0]); n > 0 && !slices.ContainsFunc(rows, func(row []string) bool { return row[0] != "" && gaps(row) != n }) {
			return gap
		}
	}
	return ""
}
