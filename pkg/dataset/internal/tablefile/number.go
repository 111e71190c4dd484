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
	"github.com/lockstep-ml/lockstep/internal/format/cell"
	"github.com/lockstep-ml/lockstep/internal/format/textfile"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/datafile"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Column reads the numbers of a column, if it is one of numbers.
type Column struct {
	// Classes names the numbers of a Hugging Face ClassLabel, or of a list of them, in the current file.
	// Feature is the type that Options.HFFeatures gives the column, or "". Its fields are then those names.
	Classes []string
	Feature string

	cell.Numbers
	isNumber bool
	some     bool   // the beginning of the file has a number there
	expected string // Decimal of the training set, or ""
	inMemory bool   // its fields are Go values
	dashes   bool   // it has had a dash for 0
	typed    bool   // numbers have a decimal point, unless they are stored as text
	decimal  string // the job's, for those
	// Remarks reports that the column holds remarks, and the job does not name it.
	Remarks bool
	// Units are those of the column, if it has a quantity and is not fitted yet.
	Units     cell.Units
	unitKnown bool
	// Bare is the last number without a unit in a column of quantities, or "".
	Bare string
}

// read returns the number that a field holds.
func (c *Column) read(field string) (float64, error) {
	if c.inMemory && c.Rules.LocalSpellings() && cell.ParsePlain(field) == (cell.Plain{}) {
		alone := cell.Numbers{Unit: c.Unit} // a text shows its own notation, or else has that of the training set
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

// follow continues the column in the next file, which may have another notation but not another unit.
func (c *Column) follow(next Column) {
	if next.Remarks = c.Remarks; c.Any() && (!next.typed || c.Unit == "%") {
		next.Expect(c.Unit)
	}
	if next.Units, next.Bare = c.Units, c.Bare; c.unitKnown {
		next.setUnit(c.Unit)
	}
	if c.Certain() {
		next.expected = c.Decimal()
	}
	*c = next
}

// expect says what the training set has in a column, and whether that is this file.
func (c *Column) expect(trained shard.Column, same bool) {
	old := trained.Decimal == "" // fitted by a version that knew decimal points only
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

// survey looks at the numbers of rows, to tell what those mean that could have two
// meanings. If that is not the whole table, only columns where it is certain are settled.
func (r *Row) survey(next func() *readRow, whole bool) error {
	// The numbers of quantities count only for their own column, and only if they are most of it.
	seen, quantities, lead := make([]cell.Numbers, len(r.Columns)), make([]cell.Numbers, len(r.Columns)), make([]int, len(r.Columns))
	for i := range seen {
		seen[i].Rules = r.Options.Rules
	}
	var arranged []string
	for first := r.Options.Header; ; first = false {
		row := next()
		if row.err == io.EOF || row.err != nil && errors.As(row.err, new(*textfile.RowError)) { // Next reports it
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
				if seen[i].See(field); quantities[i].SeeQuantity(field) {
					lead[i]++
				} else if field != "" && field[0]-'0' <= 9 {
					lead[i]--
				}
			}
		}
	}
	for i := range r.Columns {
		c := &r.Columns[i]
		c.some = c.some || seen[i].Any()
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

// settle decides what the ambiguous numbers of a column mean. New records are read by their own
// notation alone; the job's test and validation files fall back on that of the training file.
func (r *Row) settle(n *cell.Numbers, table []cell.Numbers, expected string) {
	if !r.fitted {
		decimal, confirms := r.Options.Decimal, expected
		if r.otherDialect() {
			decimal, confirms = "", r.Options.Decimal
		}
		if n.SettleOwn(r.Reader.Format().Separator, decimal, table, confirms); n.Fixed || r.Source.Field == datafile.NewRecords {
			return
		}
	}
	if n.Settle(r.Options.Decimal, table, expected); !n.Fixed && r.Reader.Format().Separator == ',' {
		n.SettleOwn(',', "", table, "") // between commas, a point is a decimal point
	}
}

// otherDialect reports whether the job's decimal was given for a file with another separator.
func (r *Row) otherDialect() bool {
	return r.Options.TrainedSeparator != "" && r.Options.TrainedSeparator != string(r.Reader.Format().Separator)
}

// ambiguous returns the error for a number with two meanings. Among new records it is that of
// one line, so that the others can be read.
func (r *Row) ambiguous(at int, field string) *datafile.Error {
	point, comma := r.Columns[at].Meanings(field)
	e := r.Source.Errorf(`column %q: %q may be %v or %v; `, r.Names[at], field, point, comma)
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

// surveyAll looks at the numbers of the whole table.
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

// Plain is the fast path of Missing and Parse: it returns field at of the row if that is a number as
// programs write it. Otherwise those must decide.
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

// TakeDecimal is Plain for a field that is a Decimal. It returns 0 for others, and if Plain fails.
func (r *Row) TakeDecimal(at int) cell.Decimal {
	if d := r.Decimal(at); d != 0 && r.Columns[at].TakeDecimal(d) {
		return d
	}
	return 0
}

// Parse reads a number of the row.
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

// What a field can be instead of a number.
var (
	someDigit = regexp.MustCompile(`\d`)
	someDate  = unicode15.MustCompile(`^\d{1,4}[-/.]\d{1,2}[-/.]\d{1,4}|^\d{1,2}:\d\d|^\d{1,2}\.? ?\p{L}{3,9}\.? \d{4}`)
	withUnit  = unicode15.MustCompile(`^[-+]?\d[\d.,' ]*(\p{L}\D*)$`)
)

// explain says why a field is not a number that can be used, and what to do.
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
		return err.Error() + "; write all in one way"
	case r.sheet != nil && strings.HasPrefix(field, "="):
		return "is a formula without a stored result; open the workbook in a spreadsheet program and save it"
	case cell.IsDuration(field):
		return "is a duration, which data.rules: 1 and the models of release 0.3 do not convert; write a number in the unit of the training data"
	case !r.Options.Rules.LocalSpellings() && isNumber(field):
		return "is written in a way that data.rules: 2 and the models of release 0.4 do not read; write it like -1234.5"
	case r.NoRecord() != "":
		return "is not a number; remove the line if it " + r.NoRecord()
	case r.Options.Unlabeled:
		return "is not a number; correct it"
	case someDate.MatchString(field) && r.Options.Series && !r.Options.isTarget(name):
		return "is a date; use " + remedy.Set("data.time", name)
	case someDate.MatchString(field) && !r.Options.isTarget(name):
		return "is a date; use " + remedy.Column(name, "date") + " (or ignore)"
	case separator >= 0:
		return "is not a number; use " + remedy.Set("data.separator", field[separator:separator+1]) + " if that is between the fields"
	case r.Options.noNumber(field):
		return "is not a number; if it means that there is none add it to data.missing_words"
	case withUnit.MatchString(field):
		return "is a number with " + strconv.Quote(withUnit.FindStringSubmatch(field)[1]) + " behind it; write the number alone"
	case r.Columns[at].Any() || someDigit.MatchString(field):
		return "is not a number; correct it, or add it to data.missing_words"
	case r.Options.isTarget(name):
		return "is not a number; if it names classes use " + remedy.Column(name, "category")
	}
	return "is not a number; if it is a word use " + remedy.Column(name, "category") + " (or ignore)"
}
