package series

import (
	"fmt"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tables"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/timeaxis"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

func (o *Series) values(m *shard.Manifest) (core.ValueEncoder, error) {
	c, err := tables.NewValueEncoder(Table(o, true), m)
	if err != nil {
		return nil, err
	}
	var made core.Record
	w, err := o.newWindows(c, m, timeaxis.Clock{}, func(r *core.Record) error { made = *r; return nil })
	if err != nil {
		return nil, err
	}
	return c.Restarting(func(record any) (core.Record, error) {
		if err := w.addValues(record); err != nil {
			return core.Record{}, err
		}
		if made.Err != nil {
			return core.Record{}, made.Err
		}
		return made, nil
	}), nil
}

// addValues builds one record from consecutive rows that are passed as a []map[string]any. The rows must be exactly one
// window. If [Series.ForecastsFuture] is true, they may instead be a longer history, optionally followed by future rows
// without targets.
func (w *windows) addValues(record any) error {
	o := w.opts
	rows, ok := record.([]map[string]any)
	history := len(rows)
	for o.ForecastsFuture() && history > 0 && !w.hasTarget(rows[history-1]) {
		history--
	}
	if !ok {
		return fmt.Errorf("the record must be a window of %s, each a map from column names to values, but it is %s", wording.Plural(o.Window, "row"), wording.Kind(record))
	}
	if history < o.Window || history > o.Window && !o.ForecastsFuture() {
		return fmt.Errorf("the model needs %s of history, but the record has %s",
			wording.Plural(o.Window, "row"), wording.Plural(history, "row"))
	}
	times, err := w.timesOf(rows[:history])
	if err != nil {
		return err
	}
	if err := w.checkSpacing(w.orderOf(rows[:history])); err != nil {
		return err
	}
	key := w.keyOf(rows[history-1])
	w.begin(o.timeOptions(nil).Name(key), key)
	w.pending = nil
	for i, values := range rows {
		if i >= history {
			values, times = w.futureValues(values), append(times, w.clock.After(times[history-1], i+1-history))
		}
		if err := w.encoder.SetFields(values); err != nil {
			return err
		}
		row, err := o.encodeRow(w.encoder, i >= history)
		if err != nil {
			return err
		}
		row.x, row.at, row.number, row.real, row.future = slices.Clone(w.encoder.Planes[0]), times[i], int64(i), true, i >= history
		if err := w.add(row); err != nil {
			return err
		}
	}
	return w.end(false)
}

// keyOf returns the values that identify a row's series. It writes floats in exponent notation, such as 2e+06, if the
// training set has a series with that spelling.
func (w *windows) keyOf(row map[string]any) []string {
	key, _ := w.fields(row, w.opts.By)
	short := slices.Clone(key)
	for i := range short {
		switch v := row[w.opts.By[i]]; v.(type) {
		case float64, float32:
			short[i] = fmt.Sprintf("%g", v)
		}
	}

	if _, known := w.layout.fit.Deviations[w.opts.timeOptions(nil).Name(short)]; known {
		return short
	}
	return key
}

// fields formats the named values of a row as they would appear in a file. ok is false if any of them is missing.
func (w *windows) fields(row map[string]any, names []string) (fields []string, ok bool) {
	for _, name := range names {
		field, err := tables.FieldOf(w.encoder.Opts, row[name])
		if err != nil || row[name] == nil || slices.Contains(w.encoder.Opts.MissingWords, field) {
			return nil, false
		}
		fields = append(fields, field)
	}
	return fields, true
}

func (w *windows) hasTarget(row map[string]any) bool {
	return slices.ContainsFunc(tables.TargetNames(&w.opts.CSV), func(name string) bool {
		_, ok := w.fields(row, []string{name})
		return ok
	})
}

// futureValues returns a copy of a future row that has every column, with nil for the columns that the row omits.
func (w *windows) futureValues(row map[string]any) map[string]any {
	all := map[string]any{}
	for _, name := range w.encoder.Rows.Names {
		all[name] = row[name]
	}
	return all
}

// timesOf returns the times of consecutive rows by counting back from the time of the last row, and sets w.clock. If
// the last row has no time, all times are unknown. That is an error only for a model with calendar features.
func (w *windows) timesOf(rows []map[string]any) ([]timeaxis.Instant, error) {
	last, fitted := timeaxis.Unknown(), w.layout.m.Fit.Time
	if fields, ok := w.fields(rows[len(rows)-1], w.opts.Time); ok && fitted != nil {
		times := w.opts.timeOptions(&w.layout.m.Fit).Times
		if v, err := times.Read(strings.Join(fields, " ")); err == nil && times.Settle(w.opts.Dates, fitted.Order) == nil {
			last, w.clock = timeaxis.Instant{At: times.Value(v), Zone: v.Zone}, timeaxis.Clock{Time: *fitted, Dates: times.Dates()}
		}
	}
	if w.layout.calendar != nil && (w.clock.Format(last) == "" || !w.clock.Dates) {
		return nil, fmt.Errorf("the model uses calendar features, so the last row with a target must have a date in column %q", strings.Join(w.opts.Time, " "))
	}
	all := make([]timeaxis.Instant, len(rows))
	for i := range all {
		all[i] = w.clock.After(last, i+1-len(rows))
	}
	return all, nil
}

// orderOf parses the times of rows, and returns them as an unsorted Order. The Order is empty unless every row has a
// valid time.
func (w *windows) orderOf(rows []map[string]any) *timeaxis.Order {
	t := &timeaxis.Order{Fit: w.layout.m.Fit.Time, Times: w.opts.timeOptions(&w.layout.m.Fit).Times}
	for _, row := range rows {
		fields, _ := w.fields(row, w.opts.Time)
		v, err := t.Times.Read(strings.Join(fields, " "))
		if err != nil {
			return &timeaxis.Order{}
		}
		t.Points = append(t.Points, timeaxis.Point{Parsed: v})
	}
	if t.Fit == nil || t.Times.Settle(w.opts.Dates, t.Fit.Order) != nil {
		return &timeaxis.Order{}
	}
	for i, p := range t.Points {
		t.Points[i].At = t.Times.Value(p.Parsed)
	}
	return t
}
