package tablefile

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/base/suggest"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/datafile"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/internal/domain/finding"
	"github.com/lockstep-ml/lockstep/internal/format/cell"
)

// Row gives access to the fields of a table's current row. Advancing to the next row and selecting a split are left to
// Rows.
type Row struct {
	file // the file that contains the row
	arrangement
	// readRow holds the row's fields in the table's column order. They are valid until the next call to Next. A numeric
	// field may hold a placeholder (the constant packed) until Field formats its text.
	readRow
	Names          []string // column names; a column with an empty name is not read
	Columns        []Column // parallel to Names
	Line           int
	Number         int64 // 0-based index of the row; -1 before the first row
	numericMarkers bool  // At least one marker for missing values is a number, such as -999.
	// rescan makes a separate pass over the table. It is nil if the rows do not come from files.
	rescan func(columns int, see func(*Row) bool)
}

// Missing reports whether a field's text denotes a missing value in the column with the given index.
func (r *Row) Missing(at int, field string) bool {
	c := &r.Columns[at]
	// In a column with Hugging Face metadata only a null is missing, because a class may be called "NA".
	if c.Feature != "" && r.typed {
		return field == ""
	}
	if field == "" && r.typed || slices.Contains(r.Options.MissingWords, field) || r.Options.Invalid != nil && r.Options.Invalid(r.Names[at], field) && !(c.isNumber && r.inUnit(at, field)) {
		return true
	}
	return c.isNumber && r.Options.UsualMissing && field != "" && (field[0] < '0' || field[0] > '9') && r.Options.noNumber(field)
}

// HasNumber reports whether the field in the given column is known to be a number. It is cheap because it does not
// format the field's text, but it may return false for some numbers.
func (r *Row) HasNumber(at int) bool { return r.Decimal(at) != 0 && r.Columns[at].isNumber }

// CheckText returns an error if field is not valid UTF-8.
func (r *Row) CheckText(name, field string) error {
	if utf8.ValidString(field) {
		return nil
	}
	return r.Source.NotUTF8(r.Line, fmt.Sprintf("column %q: ", name), field)
}

// Field returns the text of the field in the given column. It trims surrounding white space and the NUL bytes that pad
// fixed-width fields.
func (r *Row) Field(at int) string {
	f := r.fields[at]
	if f == packed {
		if d := r.Decimal(at); d != 0 {
			r.fields[at] = d.String()
			return r.fields[at]
		}
	}
	if f != "" && f[0]-'!' <= '~'-'!' && f[len(f)-1]-'!' <= '~'-'!' {
		return f
	}
	if cell.IsZeroDash(f) && r.readsDash(at) {
		return "0"
	}
	return strings.TrimSpace(strings.TrimRight(f, "\x00"))
}

// Text returns the text in the given column, for use by a pretrained tokenizer. Unlike Field, it keeps surrounding
// white space, which affects the tokens. White space is still trimmed in a table separated by "|", where it is only
// padding.
func (r *Row) Text(at int) string {
	field := r.Field(at)
	if !r.Options.Rules.UntrimmedTexts() || r.Reader != nil && r.Reader.Format().Separator == '|' {
		return field
	}
	return strings.TrimRight(r.fields[at], "\x00")
}

// readsDash reports whether a dash surrounded by spaces means 0 in the given column, as in Excel's Accounting format.
// It adds a warning the first time. This never applies to a table separated by "|", where all fields are padded.
func (r *Row) readsDash(at int) bool {
	c, o := &r.Columns[at], r.Options
	if !c.dashes && c.isNumber && (c.hasNumbers || !o.Sniff) && o.Rules.LocalSpellings() && !slices.Contains(o.MissingWords, "-") &&
		(r.Reader == nil || r.Reader.Format().Separator != '|') {
		c.dashes = true
		r.note("dash "+r.Names[at], 0, `column %q: a dash between spaces is read as 0, as in the Accounting format; if it means that there is no value, add "-" to data.missing_words`, r.Names[at])
	}
	return c.dashes
}

// Time parses a timestamp from the given columns of the row, joined with spaces.
func (r *Row) Time(times *cell.Times, at ...int) (cell.Time, error) {
	t, err := times.Read(r.Join(at))
	advice := "correct it, for example to 2024-01-31 or 2024-01-31 13:45, or remove the row"
	switch {
	case err == nil:
		return t, nil
	case errors.Is(err, cell.ErrNoDate) && r.Options.Series:
		advice = "add the date column too, as in " + remedy.Set("data.time", remedy.Verbatim("[date, time]"))
	case errors.Is(err, cell.ErrCentury):
		advice = "write years with four digits"
	case errors.Is(err, cell.ErrMixedTimes):
		advice = "write all times in the same format, such as 2024-01-31"
	case times.Part == cell.Week:
		advice = "number the weeks as ISO 8601 does, or write the date of each week"
	}
	names := make([]string, len(at))
	for i, n := range at {
		names[i] = r.Names[n]
	}
	return t, r.Source.LineErrorf(r.Line, "column %q: %q %v; %s", strings.Join(names, " "), wording.Clip(r.Join(at)), err, advice)
}

// Fields returns all fields of the row, without trimming them. The result is valid until the next call to Next.
func (r *Row) Fields() []string {
	for at := range r.fields {
		if r.Decimal(at) != 0 {
			r.Field(at)
		}
	}
	return r.fields
}

// SetFields replaces the fields of the current row. It is meant for rows that were created by InMemory.
func (r *Row) SetFields(fields []string) { r.fields = fields }

// Decimal returns the field in the given column if it was parsed as a short decimal number and is not a marker for
// missing values. Otherwise it returns 0, and the caller must examine the text from Field.
func (r *Row) Decimal(at int) cell.Decimal { return r.cells.decimal(r.inFile(at)) }

// Find returns the indexes of the named columns, or an error if one of them does not exist.
func (r *Row) Find(names []string) ([]int, error) {
	at := make([]int, len(names))
	for i, name := range names {
		at[i] = findColumn(r.Names, name)
		if at[i] < 0 {
			return nil, r.Source.Errorf("the table has no column %q to copy to the output%s", name, r.ColumnsHint(name))
		}
	}
	return at, nil
}

// Take returns copies of the fields at the given indexes. An index beyond the end of the row yields "".
func (r *Row) Take(at []int) []string {
	if len(at) == 0 {
		return nil
	}
	out := make([]string, len(at))
	for i, n := range at {
		if n < len(r.fields) {
			out[i] = strings.Clone(r.Field(n))
		}
	}
	return out
}

// FindFor returns the indexes of the named columns. If a column does not exist, the error refers to the job field at
// path.
func (r *Row) FindFor(path string, names []string) ([]int, error) {
	at := make([]int, len(names))
	for i, name := range names {
		at[i] = slices.Index(r.Names, name)
		if at[i] < 0 {
			return nil, &datafile.Error{Path: path, Err: finding.NoColumn, Msg: fmt.Sprintf("%s has no column %q%s", r.Source.Name, name, r.ColumnsHint(name))}
		}
	}
	return at, nil
}

// Join returns the fields at the given indexes, separated by spaces.
func (r *Row) Join(at []int) string {
	if len(at) == 1 {
		return r.Field(at[0])
	}
	fields := make([]string, len(at))
	for i, n := range at {
		fields[i] = r.Field(n)
	}
	return strings.Join(fields, " ")
}

// MaskWeight parses the field in the given column as a target's loss weight. If the column index is -1, it returns 1.
func (r *Row) MaskWeight(mask int) (float64, error) {
	if mask < 0 {
		return 1, nil
	}
	field := r.Field(mask)
	v, err := r.Parse(mask, field)
	if err != nil || v < 0 {
		return 0, r.Source.LineErrorf(r.Line, "mask %q is %q; expected 0, 1 or another weight that is not negative", r.Names[mask], wording.Clip(field))
	}
	return v, nil
}

// NoRecord guesses whether a row that caused an error is really a row of totals or a row of units. It returns a phrase
// for the error message, such as "holds units", or "" if the row looks like a normal record.
func (r *Row) NoRecord() string {
	if totalField(r.fields) >= 0 {
		return "sums up the others"
	}
	if r.Number != 0 || len(r.fields) != len(r.Names) {
		return ""
	}
	words := 0
	for at := range r.fields {
		if !r.Columns[at].isNumber || !r.Columns[at].hasNumbers || r.Options.noNumber(r.Field(at)) {
			continue
		}
		if _, err := new(cell.Numbers).Read(r.Field(at)); !errors.Is(err, cell.ErrNotNumber) {
			return ""
		}
		words++
	}
	if words == 0 || strings.ContainsAny(strings.Join(r.fields, ""), "0123456789") {
		return ""
	}
	return "holds units"
}

// ColumnsHint returns the ending for a message about an unknown column. It suggests the closest name, and lists the
// table's columns.
func (r *Row) ColumnsHint(name string) string {
	return suggest.DidYouMeanThen(name, r.Names, "its columns are "+wording.ClipList(r.Names))
}
