package tablefile

import (
	"fmt"
	"io"
	"math"
	"regexp"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/internal/format/cell"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// This file recognizes things that people add to a table but that are not data: remarks, a row of totals, and the
// repeated headers of concatenated files.

// remarksName matches column names such as "comment" or "notes", in several languages.
var remarksName = regexp.MustCompile(`(?i)^(remarks?|comments?|notes?|bemerkung(en)?|anmerkung(en)?|kommentare?|notiz(en)?|remarques?|commentaires?|observaciones)$`)

// queryFrame matches the decoration that psql and other database clients print around a query result: a horizontal
// rule, or a row count such as "(3 rows)" in any language.
var queryFrame = unicode15.CompileOnce(`^\+?-+(\+-+)+\+?$|^\(\d+ ?\p{L}[\p{L}\p{M} ]*\)$`)

// findRemarks examines the first rows to find columns of free-text remarks that the job does not mention. It also
// records the values of the last column, which help to recognize a remark appended to a row.
func (f *file) findRemarks(rows fieldReader, wanted []shard.Column) {
	var candidates []int
	for at, name := range f.names {
		if f.columns[at].isNumber && len(f.names) > 2 && remarksName.MatchString(name) && !slices.ContainsFunc(wanted, func(c shard.Column) bool { return c.Name == name }) {
			candidates = append(candidates, at)
		}
	}
	words, numbers := map[int]bool{}, map[int]bool{}
	f.lastValues = map[string]bool{}
	for n := range sniffRows {
		fields, err := rows.Next()
		if err != nil {
			break
		}
		if n == 0 && f.Options.Header {
			continue
		}
		if len(fields) == len(f.names) && len(fields) > 0 {
			f.lastValues[strings.TrimSpace(fields[len(fields)-1])] = true
		}
		for _, at := range candidates {
			if at >= len(fields) {
				break
			}
			if field := strings.TrimSpace(fields[at]); !f.Options.noNumber(field) && !slices.Contains(f.Options.MissingWords, field) {
				number := isNumber(field)
				numbers[at], words[at] = numbers[at] || number, words[at] || !number
			}
		}
	}
	for _, at := range candidates {
		f.columns[at].Remarks = !numbers[at] && (words[at] || f.Options.Missing == "error")
		if f.columns[at].Remarks && f.isTraining && !f.Options.Sniff {
			f.note("column "+f.names[at], 0, "column %q is ignored, because it seems to hold remarks; use %s to learn from it, or give it the type ignore to confirm",
				f.names[at], remedy.Column(f.names[at], "text"))
		}
	}
}

// checkFields pads or trims a row so that it has one field per column of its file, or returns an error. It tolerates
// trailing separators, omitted remark columns at the end, and an extra remark after the last column.
func (f *file) checkFields(row *readRow) error {
	width := len(f.names)
	if len(row.fields) == width {
		return nil
	}
	row.cells.unpack(row.fields)
	row.cells = cells{} // Discard the parsed cells, because the row's fields may change below.
	for n := len(row.fields); n > width && strings.TrimSpace(row.fields[n-1]) == ""; n-- {
		row.fields = row.fields[:n-1]
	}
	given := len(row.fields)
	switch {
	case given == width:
	case given > width && (f.typed || f.endsInRemark(row.fields)):
		f.note("extra", row.line, "%q is ignored, like everything else after the last column", wording.Clip(strings.TrimSpace(row.fields[given-1])))
		row.fields = row.fields[:width]
	case given < width && (f.typed || !slices.ContainsFunc(f.names[given:], func(name string) bool { return name != "" && !remarksName.MatchString(name) })):
		row.fields = append(row.fields, make([]string, width-given)...)
	default:
		return f.Source.LineErrorf(row.line, "the row has %s, but the table has %s; %s", wording.Plural(given, "field"), wording.Plural(width, "column"), f.widthRemedy(row.fields))
	}
	return nil
}

// widthRemedy returns advice for the error message about a row that has too many or too few fields.
func (f *file) widthRemedy(fields []string) string {
	advice := fmt.Sprintf("complete the line, or quote fields that contain %q", f.Reader.Format().Separator)
	switch {
	case len(fields) < len(f.names):
	case slices.ContainsFunc(fields, func(s string) bool { return strings.Contains(strings.TrimSpace(s), "\r") }):
		return "the file mixes line endings, and this line contains a carriage return; save the file with one kind of line ending"
	case f.records == 1 && f.Options.Header:
		return advice + ". If all rows are longer than the header, add the missing column name to the header, for example for a column of row names"
	}
	return advice
}

// endsInRemark reports whether a row's extra field is a remark after the last column, rather than the result of a stray
// separator that shifted the fields. It is a remark if the last column holds a value like those in the first rows and
// the extra field does not.
func (f *file) endsInRemark(fields []string) bool {
	width := len(f.names)
	last, extra := strings.TrimSpace(fields[width-1]), strings.TrimSpace(fields[width])
	if isNumber(extra) || f.Options.noNumber(extra) || f.lastValues[extra] {
		return false
	}
	return last != "" && f.lastValues[last] || f.Options.Numeric(f.names[width-1]) && isNumber(last)
}

// repeatsHeader reports whether the row is a copy of the header, as happens when files are concatenated.
func (f *file) repeatsHeader(row *readRow) bool {
	n := min(len(row.fields), len(f.headerFields))
	if at := f.headerWord; n == 0 || at < n && (row.cells.decimal(at) != 0 || !strings.Contains(row.fields[at], f.headerFields[at])) {
		return false
	}
	row.cells.unpack(row.fields)
	if n > 1 && row.fields[n-1] != f.headerFields[n-1] || n == 1 && (len(f.headerFields) > 1 || !f.columns[0].isNumber) {
		return false
	}
	return slices.Equal(row.fields[1:n], f.headerFields[1:n]) && strings.Trim(row.fields[0], "\ufeff\"") == f.headerFields[0] && filled(row.fields[n:]) == 0
}

// isTotal reports whether field is a word such as "Total" or "Sum", in one of several languages.
func isTotal(field string) bool {
	if field == "" || field[0]|0x20 != 'g' && field[0]|0x20 != 's' && field[0]|0x20 != 't' {
		return false
	}
	field = strings.TrimRight(field, " :.")
	for _, word := range [...]string{"total", "totals", "grand total", "sum", "summe", "gesamt", "gesamtsumme", "gesamtergebnis", "somme", "total général", "suma", "totale", "totaal"} {
		if len(word) == len(field) && unicode15.EqualFold(field, word) {
			return true
		}
	}
	return false
}

// totalField returns the index of the row's first non-empty field if that field is a word such as "Total". Otherwise it
// returns -1.
func totalField(fields []string) int {
	for at, f := range fields {
		f = strings.TrimSpace(f)
		if isTotal(f) {
			return at
		} else if f != "" {
			break
		}
	}
	return -1
}

// isTotalRow reports whether row is a final row of totals. Such a row is the only one that begins with a word such as
// "Total", is the last in its file, and has values that could be sums. To find out whether the row is the last,
// isTotalRow reads ahead to the next non-empty row.
func (f *file) isTotalRow(row *readRow) bool {
	if f.hadTotal || len(f.names) < 2 || f.Options.Totals == KeepTotals {
		return false
	}
	at := totalField(row.fields)
	f.hadTotal = at >= 0
	if at < 0 || at >= len(f.names) || f.records < 2 {
		f.remember(row)
		return false
	}
	word := strings.TrimSpace(row.fields[at])
	// The row is a real record if the word is one of the column's categories in the training set.
	if slices.ContainsFunc(f.Options.Trained, func(c shard.Column) bool { return c.Name == f.names[at] && slices.Contains(c.Categories, word) }) {
		return false
	}
	row.cells.unpack(row.fields)
	row.fields, row.cells = slices.Clone(row.fields), cells{}
	for dropped := 0; ; {
		next := f.readFile().clone()
		isBlank := next.err == nil && blank(next.fields)
		next.emptyLines += dropped
		if len(f.ahead) < parseAheadAfter || !isBlank {
			f.ahead = append(f.ahead, next)
		} else {
			dropped = next.emptyLines + 1
		}
		if next.err == io.EOF && !f.maySum(row, at) {
			f.note("no total", row.line, "the last row begins with %q but is not the sum of the others, so it is kept as a record; remove it if it is a total", word)
			return false
		}
		if next.err == io.EOF {
			f.note("total", row.line, "the last row begins with %q, and is left out as the sum of the others%s", word, f.Options.advice("; use "+remedy.Set("data.totals", "keep")+" if it is a record"))
		}
		if !isBlank {
			return next.err == io.EOF
		}
	}
}

// maxRemembered is the largest table size, in fields, for which the values in a "Total" row are verified. In a larger
// file, a real record named "Total" is very unlikely to be the last row by chance.
const maxRemembered = 1 << 14

// remember saves a copy of the row, so that a later row of totals can be checked against the rows above it. It stops
// saving rows once the file is too large.
func (f *file) remember(row *readRow) {
	if width := len(f.names); f.records >= int64(maxRemembered/width) {
		f.earlier = nil
	} else if len(row.fields) >= width {
		row.cells.unpack(row.fields)
		f.earlier = append(f.earlier, slices.Clone(row.fields[:width]))
	}
}

// maySum reports whether row could be the total of the preceding rows. label is the index of the field that holds the
// word "Total". The row qualifies if one of its numbers is within 1% of the column's sum, or if it lacks a value in a
// column where all other rows have one.
func (f *file) maySum(row *readRow, label int) bool {
	if f.earlier == nil || len(row.fields) < len(f.names) {
		return true
	}
	for at := range f.names {
		var sums [2]float64 // the column's sum when read with a decimal point, and when read with a decimal comma
		numbers, present := 0, 0
		for _, fields := range f.earlier {
			field := strings.TrimSpace(fields[at])
			if !f.Options.noNumber(field) {
				present++
			}
			if isNumber(field) && !cell.MissingNumber(field) {
				point, comma := cell.Meanings(field)
				sums, numbers = [2]float64{sums[0] + point, sums[1] + comma}, numbers+1
			}
		}
		field := strings.TrimSpace(row.fields[at])
		point, comma := cell.Meanings(field)
		near := func(v, sum float64) bool { return sum != 0 && math.Abs(v-sum) <= math.Abs(sum)/100 }
		switch {
		case f.Options.noNumber(field) && present == len(f.earlier), numbers == len(f.earlier) && !isNumber(field):
			return true
		case at != label && (near(point, sums[0]) || near(comma, sums[1])):
			return true
		}
	}
	return false
}
