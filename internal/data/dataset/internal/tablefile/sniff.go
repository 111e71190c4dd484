package tablefile

import (
	"errors"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/internal/format/cell"
	"github.com/lockstep-ml/lockstep/internal/format/textfile"
)

// sniffRows is the number of rows that are examined to detect the dialect of a table whose columns are unknown.
const sniffRows = 200

// sniff picks the CSV dialect under which the most rows have the same number of fields. It also returns the number of
// title rows above the table, and turns off the Header option if the first row looks like a record.
func (f *file) sniff(candidates []textfile.Format, head []byte) (best textfile.Format, above int) {
	best = candidates[0]
	var table [][]string
	bestCount, bestWidth := 0, 1
	for _, try := range candidates {
		rows := firstRows(head, try)
		width, count := usualWidth(rows)
		if width > 1 && 2*count > len(rows) && (count > bestCount || count == bestCount && width > bestWidth) {
			best, table, bestCount, bestWidth = try, rows, count, width
		}
	}
	above = slices.IndexFunc(table, func(row []string) bool { return len(row) == bestWidth && 2*filled(row) >= bestWidth })
	if above < 0 || above >= maxTitleRows {
		above = 0
	}
	if above > 0 {
		above = shorterHeader(table, above)
	}
	if above > 0 && (isRecord(table[above], table[above+1:]) || filled(table[above-1]) >= max(bestWidth-1, 2)) {
		f.note("above", 0, "the row that begins with %q is read as the header, which leaves out %s above it; if that is wrong, give the table a header with a name for each field",
			wording.Clip(table[above][0]), wording.Plural(above, "row"))
	}
	if above == 0 && len(table) > 1 && isRecord(table[0], table[1:]) {
		f.setHeader(false)
	} else if above == 0 && len(table) > 1 && f.Options.Header {
		f.warnIfHeaderIsRecord(table[0], table[1:])
	}
	return best, above
}

// warnIfHeaderIsRecord warns if the row that is used as the header may really be a record. That is suspected if a number in the
// row also appears further down its column, and the row has no word above a numeric column.
func (f *file) warnIfHeaderIsRecord(first []string, below [][]string) {
	for at, field := range first {
		if isNumber(field) && inColumn(below, at, field) {
			if !hasWordAboveNumbers(first, below) {
				f.note("header", 0, "the first row is read as the header, but %q also occurs as a value below it; "+
					"if that row is a record, use %s, which names the columns c1, c2, …", wording.Clip(field), remedy.Set("data.header", false))
			}
			return
		}
	}
}

// inColumn reports whether any of the rows has the given value in the given column.
func inColumn(rows [][]string, at int, field string) bool {
	return slices.ContainsFunc(rows, func(row []string) bool { return at < len(row) && row[at] == field })
}

// shorterHeader returns the index of the header, which may be shorter than the records. full is the index of the first
// row that has the usual number of fields. There are two cases in which the header lies above that row:
//
//   - The row is a record that ends in extra separators or remarks. The header is then a shorter row above it, and any
//     rows in between are records without those extras.
//   - The row is any other record, and the row directly above it has just one field fewer. That row is taken as the
//     header. There is no way to know which name it lacks, so reading the records will fail with an error.
func shorterHeader(table [][]string, full int) (at int) {
	first, below := table[full], table[full+1:]
	for at = full; at > 0 && !hasWordAboveNumbers(table[at], below); at-- {
		n := len(table[at-1])
		if n < 2 || 2*n < len(first) || n >= len(first) || slices.ContainsFunc(first[n:], isNumber) || filled(first[n:]) > 0 && !isRecord(first[:n], below) {
			break
		}
	}
	if n := len(table[full-1]); at == full && n >= 2 && n == len(first)-1 && 2*filled(table[full-1]) > n && isRecord(first, below) {
		return full - 1
	}
	return at
}

func firstRows(head []byte, f textfile.Format) (all [][]string) {
	for rows := headRows(head, f); len(all) < sniffRows; {
		fields, err := rows.Next()
		if err != nil {
			break
		}
		row := make([]string, len(fields))
		for i, field := range fields {
			row[i] = strings.Clone(strings.TrimSpace(field))
		}
		all = append(all, row)
	}
	return all
}

// usualWidth returns the most frequent number of fields, and how many rows have it.
func usualWidth(rows [][]string) (width, count int) {
	counts := map[int]int{}
	for _, row := range rows {
		counts[len(row)]++
		if counts[len(row)] > count {
			width, count = len(row), counts[len(row)]
		}
	}
	return width, count
}

// isRecord reports whether the first row of a table looks like a record rather than a header. A record has no word
// above a numeric column, and at least half of its fields either recur in the rows below or are numbers other than
// years.
func isRecord(first []string, below [][]string) bool {
	alike := 0
	for at, field := range first {
		recurs := field != "" && inColumn(below, at, field)
		if year := len(field) == 4 && "1800" <= field && field <= "2200"; recurs || isNumber(field) && !year {
			alike++
		}
	}
	return alike > 0 && 2*alike >= len(first) && !hasWordAboveNumbers(first, below)
}

// hasWordAboveNumbers reports whether the first row of a table has a word above a column of mostly numbers, which
// suggests that the row is a header.
func hasWordAboveNumbers(first []string, below [][]string) bool {
	for at, field := range first {
		if isNumber(field) || cell.MissingNumber(field) || field == cell.NullOfSQL {
			continue
		}
		numbers := 0
		for _, row := range below {
			if at < len(row) && isNumber(row[at]) {
				numbers++
			}
		}
		if 2*numbers > len(below) {
			return true
		}
	}
	return false
}

func isNumber(field string) bool {
	_, err := new(cell.Numbers).Read(field)
	return !errors.Is(err, cell.ErrNotNumber)
}
