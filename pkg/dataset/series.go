package dataset

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/format/textfile"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/partition"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/tabular"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/timeseries"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Series is a table whose rows are points in time: a record is a window of rows,
// and the target is a column some rows later. The target is an input too.
//
// Missing may also be "last": the last value before it. A record whose target is missing is
// left out, whatever Missing says, and with "drop" one that has a missing value.
type Series struct {
	CSV
	// Window is the number of rows of a record; Horizon is how many rows after the
	// window's last one the target is.
	Window, Horizon int
	// Time names the column of time, or several, such as those of the date and the hour. Rows are
	// sorted by it, and a missing point in time is a row of missing values. Without it the
	// rows are taken as they are.
	Time []string
	// Dates is the order of day and month in dates that could have two meanings: "dmy" or
	// "mdy".
	Dates string
	// Irregular takes rows as neighbours whatever the time between them.
	Irregular bool
	// By names the columns that tell the series of a file apart.
	By []string
}

// seriesFormat returns the catalogue's entry.
func seriesFormat() format {
	fields := append(filesFields("path"), csvFields(colNumber, colCategory, colIgnore)...)
	missing := slices.IndexFunc(fields, func(f nn.Field) bool { return f.Name == "missing" })
	fields[missing].Values = []string{"error", "drop", "last", "mean", "zero"}
	fields[missing].Summary = "how to handle a missing value or time step: fail, drop the windows that contain it, forward-fill, " +
		"or impute the training mean or 0. Records whose target is missing are left out"
	return format{
		Entry: nn.Entry{
			Name:    "series",
			Summary: "a time series in a table: sliding windows of rows predict a column of a later row; a fraction takes the last rows of each series",
			Fields: append(fields,
				nn.Field{Name: "window", Type: nn.TypeInteger, Required: true, Min: bound(1), Max: bound(1 << 16), Summary: "rows per window"},
				nn.Field{Name: "horizon", Type: nn.TypeInteger, Default: 1, Min: bound(1), Max: bound(1 << 16), Summary: "forecast horizon: rows from the end of the window to the target"},
				nn.Field{Name: "time", Type: nn.TypeTexts,
					Summary: "the column of time, or several such as [date, hour]: rows are sorted by it, and gaps are found. By default rows are taken as they stand"},
				nn.Field{Name: "dates", Type: nn.TypeText, Values: []string{textfile.DayFirst, textfile.MonthFirst},
					Summary: "order of day and month in ambiguous dates such as 01/02/2024"},
				nn.Field{Name: "regular", Type: nn.TypeBoolean, Default: true,
					Summary: "rows are evenly spaced in time, but for gaps; false takes rows as neighbours whatever the time between them"},
				nn.Field{Name: "by", Type: nn.TypeTexts, Summary: "the columns that identify each of several series in one file; no window spans two series"},
			),
		},
		decode: decodeSeries,
	}
}

func decodeSeries(a nn.Args, bad reporter) Options {
	o := &Series{CSV: *decodeCSV(a, bad), Window: a.Int("window"), Horizon: a.Int("horizon"),
		Time: a.Texts("time"), Dates: a.Text("dates"), Irregular: !a.Bool("regular"), By: a.Texts("by")}
	for _, name := range o.Time {
		if name == o.Target || slices.Contains(o.By, name) {
			bad("time", "column %q cannot also be the target or in by", name)
		}
	}
	if slices.Contains(o.By, o.Target) {
		bad("by", "column %q is the target", o.Target)
	}
	return o
}

// table returns the options that read the rows. Columns that only order them are not inputs
// unless the job gives them a type.
func (o *Series) table(unlabelled bool) *CSV {
	t := o.CSV.withDefaults()
	t.echo, t.timed, t.unlabelled = true, len(o.Time) > 0, unlabelled
	if t.Columns = maps.Clone(t.Columns); t.Columns == nil {
		t.Columns = map[string]string{}
	}
	for _, name := range slices.Concat(o.Time, o.By) {
		if t.Columns[name] == "" {
			t.Columns[name] = colIgnore
		}
	}
	return t
}

func (o *Series) fit(ctx context.Context, e *env, s split, m *shard.Manifest) (*table, error) {
	table := o.table(false)
	order, err := o.order(ctx, e, s, table.named(), nil)
	if err != nil {
		return nil, err
	}
	s.part = order.Part()
	if _, err := table.fit(ctx, e, s, m); err != nil {
		return nil, err
	}
	m.Fit.Time = order.Fit
	m.Input.Shape = []int{o.Window, m.Planes[0].Count}
	m.Planes[0].Count *= o.Window
	return nil, nil
}

func (o *Series) planes(m *shard.Manifest, labelled bool) ([]shard.Plane, error) {
	features := rowWidth(m.Fit.Columns, 0)
	planes := []shard.Plane{{Role: shard.RoleX, Type: shard.F32, Count: o.Window * features}}
	if labelled {
		planes = append(planes, o.targets(m)...)
	}
	return planes, sameInput(m, []int{o.Window, features}, 0)
}

func (o *Series) load(ctx context.Context, e *env, s split, m *shard.Manifest) (*table, error) {
	return tableOf(ctx, o, e, s, m, nil)
}

func (o *Series) each(ctx context.Context, e *env, s split, m *shard.Manifest, f func(*Record) error) error {
	withFit := *o
	withFit.fitted, o = m, &withFit
	table := o.table(s.unlabelled)
	wanted := table.trained(m)
	for _, name := range slices.Concat(o.Time, o.By) {
		if !slices.ContainsFunc(wanted, func(c shard.Column) bool { return c.Name == name }) {
			wanted = append(wanted, shard.Column{Name: name, Decimal: textfile.NoDecimals})
		}
	}
	order, err := o.order(ctx, e, s, wanted, m.Fit.Time)
	if err != nil {
		return err
	}
	s.part = order.Part()
	rows, err := table.rows(ctx, e, s, wanted)
	if err != nil {
		return err
	}
	defer rows.Close()
	c, err := table.newRowEncoder(rows, m)
	if err != nil {
		return err
	}
	c.seen = s.seen
	kept, err := rows.Find(s.keep)
	if err != nil {
		return err
	}
	points, err := readPoints(e, c, kept)
	if err != nil {
		return err
	}
	defer points.Close()
	if s.seen != nil {
		s.seen.warnings = append(s.seen.warnings, o.warnings(ctx, e, s, rows, order)...)
	}
	return o.windows(order, points, f)
}

// order puts the rows of a split in order. fitted is what the training set has, or nil.
func (o *Series) order(ctx context.Context, e *env, s split, wanted []shard.Column, fitted *shard.Time) (*timeseries.Order, error) {
	t, rows, err := o.readOrder(ctx, e, s, wanted)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	if len(o.Time) > 0 {
		if err := t.Settle(o.timeOptions(), rows.Source, fitted); err != nil {
			return nil, err
		}
		t.Sort(o.timeOptions(), fitted)
		if err := t.Check(rows); err != nil {
			return nil, err
		}
	}
	found := len(t.Points)
	if t.Split(s.part); len(t.Points) == 0 && found > 0 {
		return nil, rows.Source.Errorf("has no rows for this set; check skip, take and fraction")
	}
	return t, nil
}

// readOrder reads the columns that order the rows. The rows must be closed if there is no
// error.
func (o *Series) readOrder(ctx context.Context, e *env, s split, wanted []shard.Column) (*timeseries.Order, *tabular.Rows, error) {
	rows, err := o.table(s.unlabelled).rows(ctx, e, s, wanted)
	if err != nil {
		return nil, nil, err
	}
	rows.Part = partition.Part{Skip: s.part.Skip, Take: s.part.Take}
	t := &timeseries.Order{}
	if err := t.Read(o.timeOptions(), rows); err != nil {
		return nil, nil, errors.Join(err, rows.Close())
	}
	return t, rows, nil
}

// warnings says where time does not go evenly from row to row.
func (o *Series) warnings(ctx context.Context, e *env, s split, rows *tabular.Rows, t *timeseries.Order) []Warning {
	warn := func(line int, format string, args ...any) Warning {
		return Warning{Field: "data.time", File: rows.Source.Name, Line: line, Message: fmt.Sprintf(format, args...)}
	}
	var out []Warning
	if t.Back > 0 {
		out = append(out, warn(t.Back, "is earlier than the row before it; the rows were sorted"))
	}
	if t.Gaps > 0 {
		gap := "a gap"
		if t.Gaps > 1 {
			gap = fmt.Sprintf("the first of %d gaps", t.Gaps)
		}
		out = append(out, warn(t.Gap.Line, "comes after %s in time; fill in what you can, missing: %s decides about the rest", gap, o.Missing))
	}
	if len(o.Time) > 0 {
		return out
	}
	table := o.table(s.unlabelled)
	for _, name := range rows.Names {
		if name == "" || table.kind(name) != colIgnore || slices.Contains(o.By, name) {
			continue
		}
		timed := *o
		timed.Time, timed.Missing = []string{name}, "drop"
		s.part = partition.Part{}
		t, again, err := timed.readOrder(ctx, e, s, table.named())
		if err != nil {
			continue // no column of time
		}
		if err = again.Close(); err != nil || t.Times.Settle(o.Dates, textfile.DayFirst) != nil || !t.Times.Dates() && !t.IsCounter() {
			continue
		}
		t.Sort(o.timeOptions(), nil)
		if t.Back+t.Gaps+len(t.Same) > 0 {
			return append(out, warn(0, "column %q shows gaps or steps back in time, but rows are taken as evenly spaced; set time: %s, and by if there are several series", name, name))
		}
	}
	return out
}

func (o *Series) timeOptions() timeseries.Options {
	return timeseries.Options{Time: o.Time, By: o.By, Dates: o.Dates, Irregular: o.Irregular}
}
