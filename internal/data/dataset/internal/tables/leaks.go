package tables

import (
	"slices"
	"strconv"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/leak"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tablefile"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/profile"
	"github.com/lockstep-ml/lockstep/internal/domain/finding"
	"github.com/lockstep-ml/lockstep/internal/format/cell"
)

// leakTest samples the training rows of a table, so that package leak can find the inputs that reveal a target.
type leakTest struct {
	sample          leak.Sample
	inputs, targets []leak.Column
	types           []string // type of each column in the table; "" for columns that are not tested
}

// newLeakTest returns a test for target leakage in a table with the given column names.
func newLeakTest(o *CSV, names []string) *leakTest {
	l := &leakTest{types: make([]string, len(names))}
	for at, name := range names {
		column := leak.Column{At: at, Name: name, Type: ColumnType(o, name)}
		switch {
		case name == "" || column.Type == core.ColIgnore:
			continue
		case IsTarget(o, name):
			l.targets = append(l.targets, column)
		case name == o.Weight || o.isMask(name):
			continue
		case o.isSeries && (column.Type != core.ColCategory || ColumnType(o, o.Target) != core.ColCategory):
			// The numbers in a time series often follow from each other, but that is not a leak, because the model sees
			// only their past values.
			continue
		default:
			l.inputs = append(l.inputs, column)
		}
		l.types[at] = column.Type
	}
	return l
}

// add offers the current row to the sample, if it has a target.
func (l *leakTest) add(rows *tablefile.Rows) {
	cellAt := func(at int) leak.Cell { return cellOf(rows, at, l.types[at]) }
	for _, y := range l.targets {
		if target := cellAt(y.At); target.Print != 0 {
			l.sample.Add(rows.Number, target, len(l.types), cellAt)
			return
		}
	}
}

// cellOf converts a field of the current row into the representation that package leak compares.
func cellOf(rows *tablefile.Rows, at int, kind string) leak.Cell {
	if kind == "" || isMissing(rows, at, kind) {
		return leak.Missing()
	}
	if kind == core.ColNumber {
		if v, ok := rows.Plain(at); ok {
			return leak.Number(v)
		}
		if v, err := rows.Parse(at, rows.Field(at)); err == nil {
			return leak.Number(v)
		}
	}

	field := rows.Field(at)
	if field == "" { // Treat an empty list as missing.
		return leak.Missing()
	}
	if kind == core.ColCategory {
		field = cell.Canonical(field)
	}
	// Convert integer labels to numbers, so that a numeric column that copies a class is recognized as a copy.
	if field != "" && len(field) < 10 && isDigits(field) && (field[0] != '0' || field == "0") {
		n, _ := strconv.Atoi(field)
		return leak.Number(float64(n))
	}
	if kind == core.ColText {
		return leak.Text(field)
	}
	return leak.Word(field)
}

// report updates the profile t with the leaks that were found in the training rows. They replace the leaks that
// profiling found earlier, which were based on all rows. o must have the final column types.
func (l *leakTest) report(t *profile.Table, o *CSV) {
	for at := range t.Columns {
		if c := &t.Columns[at]; c.Leak != "" {
			t.Warnings = slices.DeleteFunc(t.Warnings, func(w profile.Warning) bool { return w.Column == c.Name && w.Kind == finding.Leak })
			c.Leak = ""
		}
	}

	for _, f := range l.sample.Find(newLeakTest(o, namesOf(t)).inputs, l.targets) {
		for i, c := range f.Columns {
			if i == 0 || t.Columns[c.At].Leak == "" {
				t.Columns[c.At].Leak = f.How
			}
		}

		name := f.Columns[0].Name
		// Remove earlier warnings about this column, because one reason to ignore it is enough.
		t.Warnings = slices.DeleteFunc(t.Warnings, func(w profile.Warning) bool {
			return w.Column == name && (w.Kind == finding.Suspect || w.Kind == finding.Leak)
		})
		t.Warnings = append(t.Warnings, profile.Warning{Column: name, Message: f.Warning(), Kind: finding.Leak})
	}
}

func hasLeak(t *profile.Table) bool {
	return slices.ContainsFunc(t.Columns, func(c profile.Column) bool { return c.Leak != "" })
}

// warnLeaks warns about the input columns that leak a target, and returns their names.
func (w *warner) warnLeaks() (names []string) {
	if w.leaks == nil {
		return nil
	}
	for _, f := range w.leaks.sample.Find(w.leaks.inputs, w.leaks.targets) {
		names = append(names, f.Columns[0].Name)
		w.warnOf(finding.Leak, "columns."+f.Columns[0].Name, "%s", f.Warning())
	}
	return names
}
