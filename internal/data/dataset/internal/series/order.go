package series

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/base/rules"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/datafile"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/partition"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tablefile"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tables"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/timeaxis"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/internal/format/cell"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// order sorts the rows of a split by series and time. The result includes the preceding rows that the split's first
// windows need as input. The last argument holds the preprocessing that was fitted on the training set, and is nil
// during that fitting.
func (o *Series) order(ctx context.Context, e *core.Env, s core.Split, wanted []shard.Column, fit *shard.Fit) (*timeaxis.Order, error) {
	t, rows, err := o.readOrder(ctx, e, s, wanted, fit)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	if len(o.Time) > 0 {
		var fitted *shard.Time
		if fit != nil {
			fitted = fit.Time
		}
		if err := t.Settle(o.timeOptions(fit), rows.Source, fitted); err != nil {
			return nil, err
		}
		t.Sort(o.timeOptions(fit), fitted)
		if s.Path == datafile.NewRecords && o.Period == "" {
			if problem := t.OtherFrequency(); problem != "" {
				return nil, rows.Source.Errorf("%s", problem)
			}
		}
		if err := t.Check(rows); err != nil {
			return nil, err
		}
	}
	if s.Seen != nil && s.Fitted && len(o.Time) > 0 && o.Period == "" {
		t.Advised = t.Advice()
	}
	if len(t.Points) == 0 {
		return t, nil
	}
	t.MarkFuture(!s.Unlabelled)
	which, field := s.Tail()
	if err := t.Split(s.Tails, which, o.context(fit)); err != nil {
		return nil, err
	}
	if !t.HasOwnRows() {
		return nil, &core.Error{Path: field, File: rows.Source.Name, Msg: "no rows are left for this split; check the settings skip, take, fraction, last and from"}
	}
	return t, nil
}

// context returns how many rows before the start of a split are needed by its windows and their naive baseline
// forecasts.
func (o *Series) context(fit *shard.Fit) int {
	if fit == nil || fit.Forecast == nil {
		return 0
	}
	return o.lookBack(fit.Forecast) + o.lastStep()
}

func (o *Series) timeOptions(fit *shard.Fit) timeaxis.Options {
	options := timeaxis.Options{Time: o.Time, By: o.By, Dates: o.Dates, PerYear: o.PerYear, Irregular: o.Irregular, Period: timeaxis.Period(o.Period),
		Legacy: o.legacy || fit != nil && fit.Forecast == nil}
	options.Times = o.times(fit)
	options.Times.NoCompactClock = options.Legacy
	if o.ForecastsFuture() {
		options.Targets = tables.TargetNames(&o.CSV)
	}
	return options
}

// times returns the parser for the time column. It reads numbers as Unix times where they are plausible as such. It
// reads them as spreadsheet serial dates only if the job needs dates, if the column's name suggests dates, or if the
// training set had dates.
func (o *Series) times(fit *shard.Fit) cell.Times {
	t := cell.Times{Rules: rules.Version(o.Rules)}
	fitted := fit != nil && fit.Time != nil
	if fitted {
		t.Part = fit.Time.Part
	}
	if len(o.Time) > 0 && t.Rules.LocalSpellings() && timeaxis.Period(o.Period) != timeaxis.Step && !(fitted && fit.Time.Numbers) {
		t.Unix, t.Serials = true, fitted || o.Period != "" || len(o.Calendar) > 0 || cell.Named(t.Rules, o.Time[0]).Serials
	}
	return t
}

// readOrder reads the time and series columns of a split, without sorting the rows by time. On success, the caller must
// close the returned rows.
func (o *Series) readOrder(ctx context.Context, e *core.Env, s core.Split, wanted []shard.Column, fit *shard.Fit) (*timeaxis.Order, *tablefile.Rows, error) {
	rows, err := tables.OpenRows(ctx, Table(o, s.Unlabelled), e, s, "ordering", wanted)
	if err != nil {
		return nil, nil, err
	}
	rows.Part = partition.Part{Skip: s.Part.Skip, Take: s.Part.Take}
	t := &timeaxis.Order{}
	if _, err = rows.FindFor("data.known", o.Known); err == nil {
		err = t.Read(o.timeOptions(fit), rows)
	}
	if err != nil {
		return nil, nil, errors.Join(err, rows.Close())
	}
	return t, rows, nil
}

// warnings returns warnings about the time axis of a split, such as gaps, unsorted rows and ambiguous dates.
func (o *Series) warnings(ctx context.Context, e *core.Env, s core.Split, rows *tablefile.Rows, t *timeaxis.Order) []core.Warning {
	warn := func(p *timeaxis.Point, format string, args ...any) core.Warning {
		w := core.Warning{Field: "data.time", File: rows.Source.Name, Message: fmt.Sprintf(format, args...)}
		if p != nil {
			w.File, w.Line = t.FileOf(p, w.File), p.Line
		}
		return w
	}
	out := periodWarnings(s)
	if message := t.Doubt(); message != "" && s.Fitted {
		out = append(out, warn(nil, "%s", message))
	}
	if t.Advised != "" {
		out = append(out, warn(nil, "%s", t.Advised))
	}
	if t.Back != nil {
		out = append(out, warn(t.Back, "this row is earlier than the row before it, so the rows were sorted by time"))
	}
	if t.Gaps > 0 {
		gap := "a gap"
		if t.Gaps > 1 {
			gap = fmt.Sprintf("the first of %d gaps", t.Gaps)
		}
		out = append(out, core.About(s.Seen, core.Topic{Kind: "gaps", Amount: wording.Plural(int(t.Gaps), "gap")},
			warn(t.Gap, "this row follows %s in the time series. Add the missing rows if you can. Otherwise they are handled as "+
				"data.missing (%s) specifies", gap, o.Missing)))
	}
	if len(o.Time) > 0 {
		return out
	}
	// The job has no time column, so its rows are assumed to be evenly spaced. Warn if an ignored column looks like a
	// time and contradicts that assumption.
	table := Table(o, s.Unlabelled)
	for _, name := range rows.Names {
		if name == "" || tables.ColumnType(table, name) != core.ColIgnore || slices.Contains(o.By, name) {
			continue
		}
		timed := *o
		// The period "step" keeps large IDs from being read as Unix times.
		timed.Time, timed.Missing, timed.Period = []string{name}, "drop", string(timeaxis.Step)
		s.Part = partition.Part{}
		t, again, err := timed.readOrder(ctx, e, s, tables.NamedColumns(table), nil)
		if err != nil {
			continue // This column does not hold times.
		}
		err = again.Close()
		if err != nil || t.Times.Settle(o.Dates, cell.DayFirst) != nil || !t.Times.Dates() && !t.IsCounter() {
			continue
		}
		t.Sort(o.timeOptions(nil), nil)
		if t.Back != nil || t.Gaps+len(t.Same) > 0 {
			return append(out, warn(nil, "column %q looks like a time column with gaps, repeated times or rows out of order, but the job "+
				"treats the rows as evenly spaced. To order them by this column, use %s. If the file holds several series, also set "+
				"data.by",
				name, remedy.Set("data.time", name)))
		}
	}
	return out
}
