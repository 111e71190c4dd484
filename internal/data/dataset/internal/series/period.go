package series

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/partition"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tablefile"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tables"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/timeaxis"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// The values of Series.Gaps.
const (
	gapsZero    = "zero"
	gapsMissing = "missing"
)

func periodFields() []nn.Field {
	return []nn.Field{
		{Name: "period", Type: nn.TypeText, Values: timeaxis.Periods(),
			Summary: "resamples each series to one row per period, for example to turn single sales into daily totals. Use `step` if the times are integers"},
		{Name: "combine", Type: nn.TypeMap, Values: []string{timeaxis.Sum, timeaxis.Count, timeaxis.Mean, timeaxis.Min, timeaxis.Max, timeaxis.Last},
			Summary: "how each column is aggregated over a `period`. By default, targets are summed, other numbers are averaged, and categories take their last value"},
		{Name: "gaps", Type: nn.TypeText, Values: []string{gapsZero, gapsMissing},
			Summary: "how to fill a `period` in which a series has no rows. With `zero`, its sums and counts are 0, and every series is extended to " +
				"the end of the data. With `missing`, its values are missing. By default, lockstep uses `zero` and prints a warning"},
	}
}

// checkPeriod validates the resampling fields data.period, data.combine and data.gaps.
func (o *Series) checkPeriod(bad core.Reporter) {
	needsPeriod := "this setting only applies when the rows are resampled to a period, as with " + remedy.Set("data.period", "day")
	switch {
	case o.Period == "" && len(o.Combine) > 0:
		bad("combine", needsPeriod)
	case o.Period == "" && o.Gaps != "":
		bad("gaps", needsPeriod)
	case o.Period == "":
	case len(o.Time) == 0:
		bad("period", "a period requires a time column; set data.time%s", remedy.OnCommandLine("use --time"))
	case o.Irregular:
		bad("period", "a period makes the rows evenly spaced, so it cannot be combined with regular: false; remove one of them")
	case o.Gaps == gapsZero && !o.sumsTarget():
		bad("gaps", "gaps: zero only applies to sums and counts, but no target is aggregated that way; remove data.gaps")
	}
	table := Table(o, false)
	for _, name := range o.Time {
		if o.Period != "" && tables.ColumnType(table, name) != core.ColIgnore {
			bad("columns."+name, "the time column cannot be an input when data.period is set; remove its type, and use data.calendar for time features")
		}
	}
	for _, name := range core.SortedKeys(o.Combine) {
		switch how := o.Combine[name]; {
		case slices.Contains(o.Time, name) || slices.Contains(o.By, name):
			bad("combine."+name, "this column is listed in data.time or data.by, so it is not aggregated; remove it from data.combine")
		case how != timeaxis.Last && tables.ColumnType(table, name) == core.ColCategory:
			bad("combine."+name, "%s requires numbers, but the column is a category; use last, or use %s", how, remedy.Column(name, "number"))
		}
	}
}

// combining returns the function, such as "sum", that aggregates a column's values within a period. It returns "" for a
// column that is not aggregated: an ignored column, the time, or a series key.
func (o *Series) combining(name string) string {
	switch kind := tables.ColumnType(&o.CSV, name); {
	case kind == core.ColIgnore || slices.Contains(o.Time, name) || slices.Contains(o.By, name):
		return ""
	case kind != core.ColNumber:
		return timeaxis.Last
	case tables.IsTarget(&o.CSV, name):
		return cmp.Or(o.Combine[name], timeaxis.Sum)
	}
	return cmp.Or(o.Combine[name], timeaxis.Mean)
}

// sumsTarget reports whether any target is aggregated as a sum or a count, so that it is 0 in a period without rows.
func (o *Series) sumsTarget() bool {
	return slices.ContainsFunc(tables.TargetNames(&o.CSV), func(name string) bool {
		return o.combining(name) == timeaxis.Sum || o.combining(name) == timeaxis.Count
	})
}

// resampled returns a copy of the split that reads one aggregated row per series and period, instead of the file's own
// rows. It also returns the notation of the times in the original file. If the job has no period, it returns the split
// unchanged. The manifest is nil while the encodings are still being computed from the training set.
func (o *Series) resampled(ctx context.Context, e *core.Env, s core.Split, m *shard.Manifest) (_ core.Split, written shard.Time, err error) {
	if o.Period == "" {
		return s, written, nil
	}
	table, fitted := Table(o, s.Unlabelled), (*shard.Time)(nil)
	wanted := tables.NamedColumns(table)
	if m != nil {
		wanted, fitted = o.wanted(s, m), m.Fit.Time
	}
	r := timeaxis.Resampling{Options: o.timeOptions(nil), Zeros: o.Gaps != gapsMissing && o.sumsTarget(), Unconfirmed: o.Gaps == "" && s.Fitted,
		CommonStart: len(s.Earlier) > 0, Known: len(o.Known) > 0}
	if fitted != nil {
		r.Times.Part = fitted.Part
	}
	r.Targets = tables.TargetNames(&o.CSV)
	r.Combine = func(name string) string {
		if how := o.combining(name); how != "" || !slices.Contains(s.Keep, name) || slices.Contains(o.Time, name) {
			return how
		}
		return timeaxis.Last
	}
	raw, order := s, &timeaxis.Order{}
	raw.Part = partition.Part{Skip: s.Part.Skip, Take: s.Part.Take}
	pass := func(doing string, f func(*tablefile.Rows) error) error {
		rows, err := tables.OpenRows(ctx, table, e, raw, doing, wanted)
		if err != nil {
			return err
		}
		if err := f(rows); err != nil {
			_ = rows.Close() // Ignore the error: the file was only read.
			return err
		}
		return rows.Close()
	}
	err = pass("ordering", func(rows *tablefile.Rows) error {
		if m == nil {
			if _, err := rows.FindFor("data.combine", core.SortedKeys(o.Combine)); err != nil {
				return err
			}
		}
		if err := order.Read(r.Options, rows); err != nil {
			return err
		}
		return order.Settle(r.Options, rows.Source, fitted)
	})
	if err == nil {
		err = pass("combining", func(rows *tablefile.Rows) (err error) {
			s.Derived, err = order.Resample(r, rows)
			return err
		})
	}
	s.Part.Skip, s.Part.Take = 0, 0
	return s, order.Notation(), err
}

// keepNotations copies the date and number notations of the original file into the preprocessing parameters (fit) of a
// resampled split. Later files are parsed with these notations.
func keepNotations(fit *shard.Fit, s core.Split, written shard.Time) {
	if s.Derived == nil {
		return
	}
	fit.Time.Order, fit.Time.Part = written.Order, written.Part
	for _, columns := range [][]shard.Column{fit.Columns, fit.Target} {
		for i, c := range columns {
			if from := &s.Derived.From.Columns[slices.Index(s.Derived.From.Names, c.Name)]; c.Type == core.ColNumber {
				columns[i].Decimal, columns[i].Unit = from.Decimal(), from.Unit
			}
		}
	}
}

// periodWarnings returns warnings about the assumptions that were made when the split was resampled.
func periodWarnings(s core.Split) (all []core.Warning) {
	for i := 0; s.Derived != nil && i < len(s.Derived.Notes); i++ {
		all = append(all, core.Warning{Field: "data.period", File: s.Derived.Notes[i].File, Message: s.Derived.Notes[i].Message})
	}
	return all
}

// warnFilled queues a warning if more than a quarter of the rows in a prediction window lack a target value, so that
// the value was imputed.
func (w *windows) warnFilled(origin int) {
	filled := 0
	for _, row := range w.rows[origin+1-w.opts.Window : origin+1] {
		if !row.padding && slices.ContainsFunc(w.layout.targets, func(i int) bool { return slices.Contains(row.lost, i) }) {
			filled++
		}
	}
	if 4*filled <= w.opts.Window {
		return
	}
	subject := "the window"
	if w.name != "" {
		subject = fmt.Sprintf("the window of series %q", w.name)
	}
	at := w.errorf(w.rows[origin], "")
	w.pending = append(w.pending, core.Warning{Field: "data.window", File: at.File, Line: at.Line, Message: fmt.Sprintf(
		"%s lacks %d of its %s, so the forecast relies on filled-in values and is unreliable; give a complete history", subject, filled, wording.Plural(w.opts.Window, "row"))})
}

// checkSpacing validates rows that are passed as Go values. Such rows are assumed to be consecutive time steps, so
// checkSpacing returns an error if their times contradict that.
func (w *windows) checkSpacing(order *timeaxis.Order) error {
	period := timeaxis.Period(w.opts.Period)
	for i := 1; i < len(order.Points) && period != ""; i++ {
		if period.Index(order.Points[i].Instant().Local()) != period.Index(order.Points[i-1].Instant().Local())+1 {
			return fmt.Errorf("row %d is not exactly one %s after the previous row. Give one row per %[2]s, or pass the rows as a table, "+
				"which lockstep resamples as it did in training", i+1, period)
		}
	}
	if problem := order.OtherFrequency(); problem != "" {
		return errors.New(problem)
	}
	return nil
}
