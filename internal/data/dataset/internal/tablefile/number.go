package tablefile

import (
	"errors"
	"io"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/datafile"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/internal/format/cell"
	"github.com/lockstep-ml/lockstep/internal/format/textfile"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Column holds the state needed to parse the values of one table column, such as its decimal separator and its unit.
type Column struct {
	// Classes holds the class names from the current file if the column is a Hugging Face ClassLabel or a list of them.
	// Feature is the column type that Options.HFFeatures derives from the file's metadata, or "". If Feature is
	// "category" or "list", the fields contain class names instead of class numbers.
	Classes []string
	Feature string

	cell.Numbers
	isNumber   bool
	hasNumbers bool   // The column has at least one number in the first rows of the file.
	expected   string // the decimal separator that the training set used, or "" if it is unknown
	inMemory   bool   // The fields come from Go values rather than from a file.
	dashes     bool   // A padded dash has been read as 0 in this column.
	typed      bool   // The file format has typed values, so only numbers that are stored as text can have a decimal comma.
	decimal    string // the job's decimal separator, which applies to numbers that a typed file stores as text
	// Remarks reports that the column holds free-text remarks and is not mentioned by the job, so it is ignored.
	Remarks bool
	// Units describes the units found in the column's values, as in "3 kg". It is set only if the unit is not already
	// known from the training set.
	Units     cell.Units
	unitKnown bool
	// Bare is the most recent number that had no unit although the column has one, or "" if there was none.
	Bare string
}

// read parses field as a number in the column's format.
func (c *Column) read(field string) (float64, error) {
	if c.inMemory && c.Rules.LocalSpellings() && cell.ParsePlain(field) == (cell.Plain{}) {
		// Values that are passed from Go have no file that could reveal their number format, so detect it for each
		// string separately. If it is ambiguous, use the decimal separator of the training set.
		alone := cell.Numbers{Unit: c.Unit}
		_, err := alone.Read(field)
		c.Comma = alone.Comma || errors.Is(err, cell.ErrDoubt) && c.expected == ","
		defer func() { c.Comma = false }()
	}
	if !c.typed || strings.IndexByte(field, ',') < 0 {
		return c.Numbers.Read(field)
	}
	text := cell.Numbers{Rules: c.Rules, Comma: c.decimal == ",", Fixed: c.decimal != ""}
	if cell.IsMeasure(c.Unit) {
		text.Unit = c.Unit
	}
	return text.Read(field)
}

// follow updates the column's parsing state when reading moves on to the table's next file. It replaces c with the
// given state for that file, and carries over what must stay the same. The next file may use a different number format,
// but not a different unit.
func (c *Column) follow(next Column) {
	next.Remarks = c.Remarks
	if c.Any() && (!next.typed || c.Unit == "%") {
		next.Expect(c.Unit)
	}
	next.Units, next.Bare = c.Units, c.Bare
	if c.unitKnown {
		next.setUnit(c.Unit)
	}
	if c.Certain() {
		next.expected = c.Decimal()
	}
	*c = next
}

// expect tells the column which number format and unit the training set used. The boolean argument is true if the file
// being read is the training file itself.
func (c *Column) expect(trained shard.Column, same bool) {
	old := trained.Decimal == "" // The model was fitted by an old release that supported only decimal points.
	switch {
	case same && old:
		c.Comma, c.Fixed = false, true
	case !same:
		c.expected = trained.Decimal
		if old {
			c.expected = "."
		}
		c.Expect(trained.Unit)
	}
}

// survey scans rows to determine each column's decimal separator, so that ambiguous numbers such as 3.527 can be read.
// It gets the rows by calling the given function. If the boolean argument is false, the rows are only the start of the
// table, and survey decides only the columns for which the evidence is conclusive.
func (r *Row) survey(next func() *readRow, whole bool) error {
	// Numbers with a unit, such as "3,5 kg", count as evidence only for their own column, and only if they make up most
	// of it. For each column, lead is the count of numbers with a unit minus the count of plain numbers.
	seen, quantities, lead := make([]cell.Numbers, len(r.Columns)), make([]cell.Numbers, len(r.Columns)), make([]int, len(r.Columns))
	for i := range seen {
		seen[i].Rules = r.Options.Rules
	}
	var arranged []string
	for first := r.Options.Header; ; first = false {
		row := next()
		// Stop at a bad row without an error, because Next will report it.
		if row.err == io.EOF || row.err != nil && errors.As(row.err, new(*textfile.RowError)) {
			break
		}
		if row.err != nil {
			return r.Source.Unreadable(row.err)
		}
		fields := r.arrange(&arranged, row.fields)
		for i := range min(len(fields), len(seen)) {
			switch d := row.cells.decimal(r.inFile(i)); {
			case first || !r.Columns[i].isNumber:
			case d != 0:
				seen[i].SeeDecimal(d)
				lead[i]--
			default:
				field := strings.TrimSpace(fields[i])
				seen[i].See(field)
				if quantities[i].SeeQuantity(field) {
					lead[i]++
				} else if field != "" && field[0]-'0' <= 9 {
					lead[i]--
				}
			}
		}
	}
	for i := range r.Columns {
		c := &r.Columns[i]
		c.hasNumbers = c.hasNumbers || seen[i].Any()
		n := seen[i]
		if lead[i] > 0 {
			n = quantities[i]
		}
		if !c.Fixed && (whole || n.Certain()) {
			r.settle(&n, seen, c.expected)
			c.Comma, c.Fixed, c.Assumed = n.Comma, n.Fixed, n.Assumed
		}
	}
	return nil
}

// settle chooses the decimal separator for a column's ambiguous numbers. The last argument is the separator that the
// training file used, which the job's test and validation files fall back on. A file of records to predict has no such
// fallback, and stays ambiguous unless its own contents or the job's data.decimal decide.
func (r *Row) settle(n *cell.Numbers, table []cell.Numbers, expected string) {
	if !r.isTraining {
		decimal, confirms := r.Options.Decimal, expected
		if r.otherDialect() {
			decimal, confirms = "", r.Options.Decimal
		}
		n.SettleOwn(r.Reader.Format().Separator, decimal, table, confirms)
		if n.Fixed || r.Source.Field == datafile.NewRecords {
			return
		}
	}
	n.Settle(r.Options.Decimal, table, expected)
	if !n.Fixed && r.Reader.Format().Separator == ',' {
		n.SettleOwn(',', "", table, "") // In a comma-separated file, assume that a point is a decimal point.
	}
}

// otherDialect reports whether this file has a different field separator than the training file. If so, the job's
// decimal separator may not apply to it.
func (r *Row) otherDialect() bool {
	return r.Options.TrainedSeparator != "" && r.Options.TrainedSeparator != string(r.Reader.Format().Separator)
}

// ambiguous returns the error for a number such as 3.527 whose decimal separator cannot be determined. For records to
// predict, the error applies only to the current line, so that the other lines can still be read.
func (r *Row) ambiguous(at int, field string) *datafile.Error {
	point, comma := r.Columns[at].Meanings(field)
	e := r.Source.Errorf(`column %q: the number %q is ambiguous, and may be %v or %v; `, r.Names[at], field, point, comma)
	switch {
	case r.Source.Field != datafile.NewRecords:
		return e.Append("use %s for %v, %s for %v", remedy.Set("data.decimal", "."), point, remedy.Set("data.decimal", ","), comma)
	case r.otherDialect():
		e = e.Append("write it with a fourth decimal, or without a thousands separator")
	default:
		e = e.Append("use %s for %v, %s for %v", remedy.Set("data.decimal", "."), point, remedy.Set("data.decimal", ","), comma)
	}
	e.Line = r.Line
	return e
}

// surveyAll scans the whole current file to determine the decimal separator of each column.
func (r *Row) surveyAll() error {
	rows := r.openCached(r.settings)
	if rows == nil {
		text, err := r.openText()
		if err != nil {
			return err
		}
		reader := textRows(text, r.Reader.Format())
		rows = r.parse(reader, r.settings, func() facts { return facts{Encoding: text.Encoding(), Swallowed: reader.Swallowed()} })
	}
	defer rows.close()
	for range r.Above {
		if err := rows.readFilled().err; err != nil {
			return r.Source.Unreadable(err)
		}
	}
	r.whole = true
	return r.survey(rows.readFilled, true)
}

// Plain is a fast path that replaces Missing and Parse for ordinary numbers such as -12.5. If the given column holds
// such a number, Plain returns it and true. If it returns false, the caller must fall back on Missing and Parse.
func (r *Row) Plain(at int) (float64, bool) {
	from := r.inFile(at)
	if d := r.cells.decimal(from); d != 0 {
		return d.Value(), r.Columns[at].TakeDecimal(d)
	}
	if r.numericMarkers && slices.Contains(r.Options.MissingWords, r.fields[at]) {
		return 0, false
	}
	v, ok := r.Columns[at].Take(r.cells.plain(from, r.fields[at]))
	return v, ok && math.Abs(v) <= math.MaxFloat32
}

// TakeDecimal is like Plain, but returns the field in its compact cell.Decimal form. It returns 0 if the field is not a
// Decimal or if Plain would fail.
func (r *Row) TakeDecimal(at int) cell.Decimal {
	if d := r.Decimal(at); d != 0 && r.Columns[at].TakeDecimal(d) {
		return d
	}
	return 0
}

// Parse parses a field's text as a number, using the number format of the given column. It reads "true" as 1 and
// "false" as 0. If the decimal separator is ambiguous, it scans the whole file for evidence.
func (r *Row) Parse(at int, field string) (float64, error) {
	c := &r.Columns[at]
	v, err := r.Read(at, field)
	if errors.Is(err, cell.ErrDoubt) && !r.whole {
		if err := r.surveyAll(); err != nil {
			return 0, err
		}
		v, err = r.Read(at, field)
	}
	name := r.Names[at]
	switch {
	case err == nil && math.Abs(v) <= math.MaxFloat32:
		if v != 0 && cell.IsMeasure(c.Unit) && !cell.IsQuantity(field) {
			c.Bare = strings.Clone(field)
		}
		return v, nil
	case unicode15.EqualFold(field, cell.True):
		return 1, nil
	case unicode15.EqualFold(field, cell.False):
		return 0, nil
	case errors.Is(err, cell.ErrDoubt):
		return 0, r.ambiguous(at, field)
	case r.Options.isTarget(name):
		return 0, r.Source.LineErrorf(r.Line, "target %q: %q %s", name, wording.Clip(field), r.explain(at, field, err))
	}
	return 0, r.Source.LineErrorf(r.Line, "column %q: %q %s", name, wording.Clip(field), r.explain(at, field, err))
}

// These patterns recognize what a field contains if it is not a number, so that the error can suggest a remedy.
var (
	someDigit = regexp.MustCompile(`\d`)
	someDate  = unicode15.CompileOnce(`^\d{1,4}[-/.]\d{1,2}[-/.]\d{1,4}|^\d{1,2}:\d\d|^\d{1,2}\.? ?\p{L}{3,9}\.? \d{4}`)
	withUnit  = unicode15.CompileOnce(`^[-+]?\d[\d.,' ]*(\p{L}\D*)$`)
)

// explain returns the part of an error message that describes why field is not a usable number, and how to fix that.
func (r *Row) explain(at int, field string, err error) string {
	name := r.Names[at]
	separator := strings.IndexAny(field, ";\t|")
	switch {
	case errors.Is(err, cell.ErrRange):
		return "is too large; correct it, or add it to data.missing_words"
	case err == nil:
		return "is not a finite number; correct it, or add it to data.missing_words"
	case errors.Is(err, cell.ErrUnit) && cell.IsMeasure(r.Columns[at].Unit):
		return "is not in " + cell.UnitName(r.Columns[at].Unit) + ", the unit of the column; convert it"
	case !errors.Is(err, cell.ErrNotNumber):
		return err.Error() + "; write all values of the column in the same format"
	case r.sheet != nil && strings.HasPrefix(field, "="):
		return "is a formula without a stored result; open the workbook in a spreadsheet program and save it"
	case cell.IsDuration(field):
		return "is a duration, which is not converted to a number if data.rules is 1 or the model is from lockstep 0.3; write a number in the unit of the training data"
	case !r.Options.Rules.LocalSpellings() && isNumber(field):
		return "has a number format that is not supported if data.rules is 2 or the model is from lockstep 0.4; write it like -1234.5"
	case r.NoRecord() != "":
		return "is not a number; remove the line if it " + r.NoRecord()
	case r.Options.Unlabeled:
		return "is not a number; correct it"
	case someDate().MatchString(field) && r.Options.Series && !r.Options.isTarget(name):
		return "is a date; use " + remedy.Set("data.time", name)
	case someDate().MatchString(field) && !r.Options.isTarget(name):
		return "is a date; use " + remedy.Column(name, "date") + " (or ignore)"
	case separator >= 0:
		return "is not a number; use " + remedy.Set("data.separator", field[separator:separator+1]) + " if that character separates the fields"
	case r.Options.noNumber(field):
		return "is not a number; if it marks a missing value, add it to data.missing_words"
	case withUnit().MatchString(field):
		return "is a number followed by " + strconv.Quote(withUnit().FindStringSubmatch(field)[1]) + "; write only the number"
	case r.Columns[at].Any() || someDigit.MatchString(field):
		return "is not a number; correct it, or add it to data.missing_words"
	case r.Options.isTarget(name):
		return "is not a number; if the column holds classes, use " + remedy.Column(name, "category")
	}
	return "is not a number; if the column holds categories, use " + remedy.Column(name, "category") + " (or ignore)"
}
