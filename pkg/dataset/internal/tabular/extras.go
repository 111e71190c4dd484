package tabular

import (
	"io"
	"math"
	"regexp"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/format/textfile"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// This file recognizes what people add to a table: remarks, a total row, and the headers of files
// that were concatenated.

// remarksName matches the name of a column of remarks.
var remarksName = regexp.MustCompile(`(?i)^(remarks?|comments?|notes?|bemerkung(en)?|anmerkung(en)?|kommentare?|notiz(en)?|remarques?|commentaires?|observaciones)$`)

// findRemarks looks at the first rows for columns of remarks that the job does not name, and
// notes the values of the last column.
func (r *Rows) findRemarks(rows fieldReader, wanted []shard.Column) {
	var candidates []int
	for at, name := range r.Names {
		if r.Columns[at].isNumber && len(r.Names) > 2 && remarksName.MatchString(name) && !slices.ContainsFunc(wanted, func(c shard.Column) bool { return c.Name == name }) {
			candidates = append(candidates, at)
		}
	}
	words, numbers := map[int]bool{}, map[int]bool{}
	r.lastValues = map[string]bool{}
	for n := range sniffRows {
		fields, err := rows.Next()
		if err != nil {
			break
		}
		if n == 0 && r.Options.Header {
			continue
		}
		if len(fields) == len(r.Names) && len(fields) > 0 {
			r.lastValues[strings.TrimSpace(fields[len(fields)-1])] = true
		}
		for _, at := range candidates {
			if at >= len(fields) {
				break
			}
			if field := strings.TrimSpace(fields[at]); !MissingNumber(field) && !slices.Contains(r.Options.MissingWords, field) {
				number := isNumber(field)
				numbers[at], words[at] = numbers[at] || number, words[at] || !number
			}
		}
	}
	for _, at := range candidates {
		if r.Columns[at].Remarks = !numbers[at] && (words[at] || r.Options.Missing == "error"); r.Columns[at].Remarks && r.fitted && !r.Options.Sniff {
			r.note("column "+r.Names[at], 0, "column %q is ignored as remarks; set columns.%s to text to learn from it, or to ignore", r.Names[at], r.Names[at])
		}
	}
}

// checkFields gives the row a field for each column of its file. Separators at its end are none,
// remarks may be left out, and a remark may follow the last column.
func (r *Rows) checkFields() error {
	width := len(r.fileNames)
	if len(r.fields) == width {
		return nil
	}
	r.cells.unpack(r.fields)
	r.cells = cells{} // the row may get other fields
	for n := len(r.fields); n > width && strings.TrimSpace(r.fields[n-1]) == ""; n-- {
		r.fields = r.fields[:n-1]
	}
	given := len(r.fields)
	switch {
	case given == width:
	case given > width && (r.typed || r.endsInRemark()):
		r.note("extra", r.Line, "%q is ignored, as is all beyond the last column", wording.Clip(strings.TrimSpace(r.fields[given-1])))
		r.fields = r.fields[:width]
	case given < width && (r.typed || !slices.ContainsFunc(r.fileNames[given:], func(name string) bool { return name != "" && !remarksName.MatchString(name) })):
		r.fields = append(r.fields, make([]string, width-given)...)
	default:
		return r.Source.LineErrorf(r.Line, "has %s, but the table has %s; complete the line, or quote fields that contain %q",
			wording.Plural(given, "field"), wording.Plural(width, "column"), r.Reader.Format().Separator)
	}
	return nil
}

// endsInRemark tells a remark after the last column from a row that a stray separator has shifted:
// the last column has a value like those of the first rows, and the next field does not.
func (r *Rows) endsInRemark() bool {
	width := len(r.fileNames)
	last, extra := strings.TrimSpace(r.fields[width-1]), strings.TrimSpace(r.fields[width])
	if isNumber(extra) || MissingNumber(extra) || r.lastValues[extra] {
		return false
	}
	return last != "" && r.lastValues[last] || r.Options.Numeric(r.fileNames[width-1]) && isNumber(last)
}

// repeatsHeader reports whether the row has the names of the columns again.
func (r *Rows) repeatsHeader() bool {
	n := min(len(r.fields), len(r.headerFields))
	if at := r.headerWord; n == 0 || at < n && (r.cells.decimal(at) != 0 || !strings.Contains(r.fields[at], r.headerFields[at])) {
		return false
	}
	if r.cells.unpack(r.fields); n > 1 && r.fields[n-1] != r.headerFields[n-1] || n == 1 && (len(r.headerFields) > 1 || !r.Columns[0].isNumber) {
		return false
	}
	return slices.Equal(r.fields[1:n], r.headerFields[1:n]) && strings.Trim(r.fields[0], "\ufeff\"") == r.headerFields[0] && filled(r.fields[n:]) == 0
}

// isTotal reports whether a row that begins with a field looks like the sum of the others.
func isTotal(field string) bool {
	if field == "" || field[0]|0x20 != 'g' && field[0]|0x20 != 's' && field[0]|0x20 != 't' {
		return false
	}
	field = strings.TrimRight(field, " :.")
	for _, word := range [...]string{"total", "totals", "grand total", "sum", "summe", "gesamt", "gesamtsumme", "gesamtergebnis", "somme", "total général", "suma", "totale", "totaal"} {
		if len(word) == len(field) && strings.EqualFold(field, word) {
			return true
		}
	}
	return false
}

// totalField returns the first field of the row with a value if that is a word such as Total, otherwise -1.
func (r *Rows) totalField() int {
	for at, f := range r.fields {
		if f = strings.TrimSpace(f); isTotal(f) {
			return at
		} else if f != "" {
			break
		}
	}
	return -1
}

// isTotalRow reports whether the row is the last of its file, and the only one that begins with a
// word such as Total, and may be a sum. It reads on to the next row that is not empty.
func (r *Rows) isTotalRow() bool {
	if r.hadTotal || len(r.fileNames) < 2 {
		return false
	}
	at := r.totalField()
	if r.hadTotal = at >= 0; at < 0 || at >= len(r.fileNames) || r.records < 2 {
		r.remember()
		return false
	}
	word := strings.TrimSpace(r.fields[at])
	if slices.ContainsFunc(r.Options.Trained, func(c shard.Column) bool { return c.Name == r.fileNames[at] && slices.Contains(c.Categories, word) }) {
		return false
	}
	r.cells.unpack(r.fields)
	r.fields, r.cells = slices.Clone(r.fields), cells{}
	for {
		row := r.readFile()
		empty := row.err == nil && blank(row.fields)
		if row.cells.unpack(row.fields); len(r.ahead) < parseAheadAfter || !empty {
			r.ahead = append(r.ahead, readRow{fields: slices.Clone(row.fields), line: row.line, err: row.err})
		}
		if row.err == io.EOF && !r.maySum(at) {
			r.note("no total", r.Line, "the last row begins with %q but is not the sum of the others, so it is a record; remove it if it is not", word)
			return false
		}
		if row.err == io.EOF {
			r.note("total", r.Line, "the last row begins with %q, and is left out as the sum of the others", word)
		}
		if !empty {
			return row.err == io.EOF
		}
	}
}

// maxRemembered is the number of fields up to which a total is checked. In a larger file, a record
// named Total is hardly the last by chance.
const maxRemembered = 1 << 14

// remember keeps the row for maySum.
func (r *Rows) remember() {
	if width := len(r.fileNames); r.records >= int64(maxRemembered/width) {
		r.earlier = nil
	} else if len(r.fields) >= width {
		r.cells.unpack(r.fields)
		r.earlier = append(r.earlier, slices.Clone(r.fields[:width]))
	}
}

// maySum reports whether the row, whose field label has the word, may be the total of those before:
// a number is about the sum of its column, or it lacks a value where all others have one.
func (r *Rows) maySum(label int) bool {
	if r.earlier == nil || len(r.fields) < len(r.fileNames) {
		return true
	}
	for at := range r.fileNames {
		var sums [2]float64 // with a decimal point, and with a decimal comma
		numbers, present := 0, 0
		for _, row := range r.earlier {
			field := strings.TrimSpace(row[at])
			if !MissingNumber(field) {
				present++
			}
			if isNumber(field) && !MissingNumber(field) {
				point, comma := textfile.Meanings(field)
				sums, numbers = [2]float64{sums[0] + point, sums[1] + comma}, numbers+1
			}
		}
		field := strings.TrimSpace(r.fields[at])
		point, comma := textfile.Meanings(field)
		near := func(v, sum float64) bool { return sum != 0 && math.Abs(v-sum) <= math.Abs(sum)/100 }
		switch {
		case MissingNumber(field) && present == len(r.earlier), numbers == len(r.earlier) && !isNumber(field):
			return true
		case at != label && (near(point, sums[0]) || near(comma, sums[1])):
			return true
		}
	}
	return false
}
