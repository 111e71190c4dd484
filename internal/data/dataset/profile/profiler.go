package profile

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/base/rules"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/leak"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/parallel"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/internal/domain/finding"
	"github.com/lockstep-ml/lockstep/internal/format/cell"
)

// CoerceRemedy is the suggested fix at the end of the warning about invalid values.
const CoerceRemedy = "list the column in data.coerce to treat such values as missing"

// Config describes the table that a Profiler is given.
type Config struct {
	// Names lists the names of all columns. Targets lists the names of the columns to predict.
	Names, Targets []string
	// Types overrides the inferred type of some columns, by name.
	Types map[string]string
	// Coerce lists the columns in which the job treats invalid numbers as missing.
	Coerce []string
	// Skip is the number of records that the job leaves out before the first row.
	Skip int64
	// MissingWords lists the fields that mean a missing value in any column. MissingNumber reports whether a field
	// means a missing value in a column of numbers or dates only.
	MissingWords  []string
	MissingNumber func(field string) bool
	// Dates is the order of day and month in ambiguous dates, or "".
	Dates string
	// Rules is the version of the rules by which the table is parsed. Zero selects the default version.
	Rules int
	// Parse reads a field of a column as a number.
	Parse func(column int, field string) (v float64, ok bool)
	// Packed is an optional fast path. It returns a field of the current row as an already parsed number, or 0 if the
	// field has not been parsed. If it returns a number, the Profiler does not request the field's text.
	Packed func(column int) cell.Decimal
	// Units is optional. It returns the units that Parse has seen in a column of quantities.
	Units func(column int) *cell.Units
	// KeepSorted prevents integers that follow the order of the rows from being ignored as row numbers. In a time
	// series, real measurements may well behave like that.
	KeepSorted bool
	// Series is true if the table is a time series.
	Series bool
	// Exists reports whether a file exists at path.
	Exists func(path string) bool
}

// batchBytes is the total size of text fields at which a batch is summarized, even if it has few rows.
const batchBytes = 4 << 20

// Profiler collects the statistics of a table. It groups the rows into batches, and summarizes the columns of one batch
// in parallel while it collects the next. Each column processes its fields in row order, so the result does not depend
// on the number of cores.
type Profiler struct {
	config Config
	// collectors gather the next batch of each column. They are stored apart from columns, which other cores write
	// concurrently.
	collectors                []collector
	finish                    func() // waits until the previous batch is summarized
	columns                   []column
	rows                      int64 // the number of rows before the current batch
	batchRows                 int
	pendingRows, pendingBytes int
	sample                    leak.Sample
}

// New returns a Profiler without rows.
func New(c Config) *Profiler {
	p, missing := &Profiler{config: c, columns: make([]column, len(c.Names)), batchRows: parallel.BatchRows(len(c.Names))}, newWordSet(c.MissingWords)
	p.collectors, p.finish = make([]collector, len(c.Names)), func() {}
	for at, name := range c.Names {
		p.collectors[at] = collector{config: &p.config, at: at, missingWords: missing, next: batch{fields: make([]cell.Decimal, 0, p.batchRows)}}
		p.columns[at] = column{collector: &p.collectors[at], name: name, target: slices.Contains(c.Targets, name), dates: dates{times: cell.Named(rules.Version(c.Rules), name)}}
		p.columns[at].reserve(leak.Place(at, len(c.Names)) < 0 && !p.columns[at].target)
		if c.Types[name] == Date {
			p.columns[at].dates.times = cell.Dates(rules.Version(c.Rules))
		}
	}
	return p
}

// Add adds one row. The callback returns the row's value in a given column, with surrounding white space removed.
func (p *Profiler) Add(field func(column int) string) {
	for at := range p.collectors {
		c := &p.collectors[at]
		b := &c.next
		if p.config.Packed != nil && c.triesNumbers() {
			if d := p.config.Packed(at); d != 0 {
				b.fields, c.parsed = append(b.fields, d), c.parsed+1
				continue
			}
		}
		f := field(at)
		b.fields, b.texts = append(b.fields, cell.Decimal(len(b.texts))), append(b.texts, c.classify(f))
		p.pendingBytes += len(f)
	}
	p.pendingRows++
	if p.pendingRows >= p.batchRows || p.pendingBytes >= batchBytes {
		p.flush()
	}
}

// flush waits until the previous batch is summarized, and then starts to summarize the current batch in the background.
func (p *Profiler) flush() {
	p.finish()
	for at := range p.columns {
		c := &p.columns[at]
		c.batch, c.next = c.next, batch{slices.Grow(c.batch.fields[:0], p.pendingRows), c.batch.texts[:0]}
	}
	first, rows := p.rows, p.pendingRows
	p.finish = parallel.Start(1+len(p.columns), func(i int) {
		if i > 0 {
			p.columns[i-1].summarize(first)
		} else if len(p.config.Targets) > 0 {
			p.sampleBatch(first, rows)
		}
	})
	p.rows, p.pendingRows, p.pendingBytes = first+int64(rows), 0, 0
}

// Table finishes profiling, and returns the row count, the columns and the warnings. The caller must fill in the fields
// that describe the file's dialect.
func (p *Profiler) Table() *Table {
	p.flush()
	p.finish()
	t := &Table{Rows: p.rows, Warnings: []Warning{}}
	for at := range p.columns {
		t.Columns = append(t.Columns, p.columns[at].describe())
	}
	p.keepAnInput(t)
	p.settleDates(t)
	headerRows := p.warnHeaderRows(t)
	p.findLeaks(t)
	for at, c := range t.Columns {
		if p.columns[at].target {
			t.warnTarget(c)
			if c.Type == Category {
				p.columns[at].warnSpellings(t, c)
			}
		}
		// Warn about invalid values, unless they all come from extra header rows, which have their own warning.
		if kind := c.Type; c.Invalid > p.columns[at].wordsAbove(headerRows) {
			if c.Unit != "" {
				kind += " in " + cell.UnitName(c.Unit)
			}
			f := finding.Finding{Kind: finding.Invalid, Remedy: CoerceRemedy,
				Problem: fmt.Sprintf("%s not a %s, such as %q", wording.Are(int(c.Invalid), "value", "values"), kind, c.InvalidExample)}
			if c.Invalid > t.Rows-c.Missing { // Coercing would lose most of the column, so suggest another fix.
				f.Kind, f.Remedy = "", fmt.Sprintf("write them like %s, or give the column another type", cell.Example(c.Type))
			}
			t.Warnings = append(t.Warnings, Warning{Column: c.Name, Message: f.Error(), Kind: f.Kind, Problem: f.Problem})
		}
		p.columns[at].warnUnread(t, c)
		p.columns[at].warnOrder(t, c)
	}
	return t
}

func (t *Table) warn(column, format string, args ...any) { t.warnOf("", column, format, args...) }

func (t *Table) warnOf(kind finding.Kind, column, format string, args ...any) {
	t.Warnings = append(t.Warnings, Warning{Column: column, Message: fmt.Sprintf(format, args...), Kind: kind})
}

func (t *Table) warnTarget(c Column) {
	switch {
	case c.Task == "":
		t.warn(c.Name, "the column cannot be predicted (%s); the target must hold numbers, classes or lists of labels", c.Reason)
	case len(c.Markers) > 0:
		t.warn(c.Name, "%q counts as a class; list it in data.missing_words if it marks a missing value", c.Markers[0])
	case c.Missing > 0:
		t.Warnings = append(t.Warnings, Warning{Column: c.Name, Kind: finding.NoTarget,
			Message: "the target is missing in " + wording.Plural(int(c.Missing), "row") + ", which cannot be trained on"})
	}
}

// settleDates sets the first and the last date of each date column. A column whose order of day and month is ambiguous
// uses the order of the other columns. If none of them decides it, the month comes first, as in pandas.
func (p *Profiler) settleDates(t *Table) {
	order := p.config.Dates
	for at := range p.columns {
		if c := &p.columns[at]; t.Columns[at].Type == Date {
			order = cmp.Or(order, c.dates.order(""))
		}
	}
	for at := range p.columns {
		c, out := &p.columns[at], &t.Columns[at]
		if out.Type != Date || c.dates.count == 0 {
			continue
		}
		if times := c.dates.times; times.Settle(p.config.Dates, "") != nil {
			t.Dates = cmp.Or(order, cell.MonthFirst)
			if order == "" {
				t.warn(c.name, "dates such as 01/02/2024 are read with the month first; use %s if the day comes first", remedy.Set("data.dates", "dmy"))
			}
		}
		out.First, out.Last = c.dates.span(cmp.Or(t.Dates, p.config.Dates))
	}
}
