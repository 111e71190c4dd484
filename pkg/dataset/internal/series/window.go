package series

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/encoder"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/tables"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/timeaxis"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// seriesRow is one point in time of a series.
type seriesRow struct {
	rowNotes
	x     []byte    // the encoded inputs
	ahead []byte    // those that are known in advance, and the calendar
	y     []float64 // the targets in the units of the file, or the index of a class; NaN if missing
	last  []float64 // the last targets up to this row that are not missing, or NaN
	at    timeaxis.Instant

	number          int64  // in the file; in a gap, that of the next row
	file            string // in a table of several files
	line            int
	kept            []string
	real            bool // the file has the row
	context, future bool // as in timeaxis.Point
	padding         bool // it comes before a history that is too short
	spoilt          bool // no window may contain the row; for new records, bad says why
}

// windows passes over the rows of series and makes their records. Points in time that the file lacks
// are rows of missing values. The last row of a window is its origin:
//
//	... | window: Window rows, the origin last | ... | targets: from the first step to Horizon |
//
// A labelled record is made when its last target is added. Of new records, each row is an origin, or
// only the last one of a history: see Series.ForecastsFuture.
type windows struct {
	opts    *Series
	encoder *tables.RowEncoder
	layout  *recordLayout
	clock   timeaxis.Clock
	f       func(*core.Record) error

	name     string // of the current series
	key      []string
	rows     []*seriesRow // its newest rows
	capacity int          // rows that a record and its naive forecast read
	origins  int          // of the series so far, for the stride
	future   int          // rows of the future among rows

	pending       []core.Warning // of the rows since the last record
	made, dropped int64          // records, and windows that missing values spoil
}

func (o *Series) newWindows(c *tables.RowEncoder, m *shard.Manifest, clock timeaxis.Clock, f func(*core.Record) error) (*windows, error) {
	layout, err := o.newRecordLayout(c, m)
	if err != nil {
		return nil, err
	}
	return &windows{opts: o, encoder: c, layout: layout, clock: clock, f: f, capacity: o.lookBack(&layout.fit) + o.lastStep()}, nil
}

// begin starts a series.
func (w *windows) begin(name string, key []string) {
	w.name, w.key, w.rows, w.origins, w.future = name, key, nil, 0, 0
}

// errorf returns an error about a row.
func (w *windows) errorf(row *seriesRow, format string, args ...any) *core.Error {
	err := w.encoder.Rows.Source.LineErrorf(row.line, format, args...)
	err.File = cmp.Or(row.file, err.File)
	return (*core.Error)(err)
}

// addGap adds the n points in time that are missing before a row.
func (w *windows) addGap(n int, next *seriesRow) error {
	count := min(n, w.capacity)
	for i := range count {
		row := w.absent(w.clock.After(next.at, i-count))
		if next.future { // the forecast begins with the first of them
			row.at = w.clock.After(next.at, i-n)
		}
		row.number, row.context, row.future = next.number, next.context, next.future
		if row.spoilt && !row.future {
			row.bad = w.errorf(next, "%s missing before %s; fill in what the window needs",
				wording.Are(n, "point in time", "points in time"), w.clock.Format(next.at))
		}
		if err := w.add(row); err != nil {
			return err
		}
	}
	return nil
}

// absent returns a row of which everything is missing.
func (w *windows) absent(at timeaxis.Instant) *seriesRow {
	row := w.opts.emptyTargets()
	row.at, row.spoilt = at, w.encoder.Opts.Missing == "error" || w.encoder.Opts.Missing == "drop"
	for i, col := range w.encoder.Inputs {
		if row.lost = append(row.lost, i); col.Fill != nil {
			row.x, _ = col.Encode(row.x, encoder.Value{Number: *col.Fill})
		} else {
			row.x = append(row.x, make([]byte, 4*col.Numbers)...)
		}
	}
	return row
}

// add adds the next row of the series, and gives f the record that it completes.
func (w *windows) add(row *seriesRow) error {
	if row.future {
		if w.future == w.opts.lastStep() {
			return nil
		}
		w.future++
	}
	var before *seriesRow
	if n := len(w.rows); n > 0 {
		before = w.rows[n-1]
	}
	w.complete(row, before)
	w.rows = append(w.rows[max(len(w.rows)+1-w.capacity, 0):], row)
	w.pending = append(w.pending, row.warnings...)
	switch newest := len(w.rows) - 1; {
	case !w.encoder.Unlabelled():
		return w.emitLabelled(newest - w.opts.lastStep())
	case !w.opts.ForecastsFuture() && row.real && len(w.rows) >= w.opts.Window:
		return w.emit(newest, w.spoiler(newest))
	}
	return nil
}

// complete fills in what a row takes from the one before it, which may be nil, and what is known ahead.
func (w *windows) complete(row, before *seriesRow) {
	missing := w.encoder.Opts.Missing
	row.spoilt = row.spoilt || row.bad != nil || len(row.lost) > 0 && missing == "drop"
	if row.last = slices.Clone(row.y); before != nil {
		for c, y := range row.y {
			if math.IsNaN(y) {
				row.last[c] = before.last[c]
			}
		}
		for _, i := range row.lost {
			if span := w.layout.inputs[i]; missing == "last" {
				copy(span.of(row.x), span.of(before.x))
			}
		}
	}
	row.ahead = w.layout.ahead(row)
}

// spoiler returns the last row of a window that it may not contain, or nil.
func (w *windows) spoiler(origin int) *seriesRow {
	for _, row := range slices.Backward(w.rows[origin+1-w.opts.Window : origin+1]) {
		if row.spoilt {
			return row
		}
	}
	return nil
}

// lacksKnown returns the first row after the origin that lacks a column which the window reads ahead,
// and that column; or nil.
func (w *windows) lacksKnown(origin int) (*seriesRow, string) {
	h := w.opts.lastStep()
	for _, row := range w.rows[origin+1+max(h-w.opts.Window, 0) : origin+1+h] {
		for _, i := range w.layout.known {
			if slices.Contains(row.lost, i) || row.bad != nil && row.real {
				return row, w.encoder.Inputs[i].Name
			}
		}
	}
	return nil, ""
}

// emitLabelled makes the record whose last target is the newest row, if the split has it.
func (w *windows) emitLabelled(origin int) error {
	targets := w.rows[max(len(w.rows)-w.opts.steps(), 0):]
	if origin+1 < w.opts.Window || targets[0].context {
		return nil
	}
	if w.origins++; (w.origins-1)%max(w.opts.Stride, 1) != 0 {
		return nil
	}
	usable := w.rows[origin].real && w.spoiler(origin) == nil && slices.ContainsFunc(targets, func(row *seriesRow) bool {
		return slices.ContainsFunc(row.y, func(y float64) bool { return !math.IsNaN(y) })
	})
	if usable && w.encoder.Opts.Missing == "drop" {
		lacking, _ := w.lacksKnown(origin)
		usable = lacking == nil
	}
	if usable {
		return w.emit(origin, nil)
	}
	if targets[len(targets)-1].real {
		w.dropped++
	}
	return nil
}

// emit gives f the record of an origin, with the error of a row that spoils it.
func (w *windows) emit(origin int, spoiler *seriesRow) error {
	if w.made++; w.encoder.Unlabelled() && spoiler == nil {
		w.warnFilled(origin)
	}
	r := w.layout.record(w, origin)
	r.Warnings, w.pending = w.pending, nil
	if spoiler != nil {
		r.Err = spoiler.bad
	}
	return w.f(r)
}

// end ends a series. Of new records it makes the forecast, or reports that the series is too short.
// named says that errors name the series.
func (w *windows) end(named bool) error {
	if !w.encoder.Unlabelled() {
		return nil
	}
	subject, history := "", len(w.rows)-w.future
	if named {
		subject = fmt.Sprintf("series %q ", w.name)
	}
	if history < w.opts.Window {
		last := w.rows[max(history-1, 0)]
		short := w.errorf(last, "%shas %s, but a record is a window of %d", subject, wording.Plural(history, "row"), w.opts.Window)
		if history == 0 || !w.opts.ForecastsFuture() || w.absent(last.at).spoilt {
			return w.f(&core.Record{Number: last.number, File: last.file, Line: last.line, Kept: last.kept, Forecast: &core.Forecast{Key: w.key, Series: w.name}, Err: short})
		}
		w.pending = append(w.pending, core.Warning{Field: "data.window", File: short.File, Line: short.Line, Message: short.Msg + "; the earlier rows count as missing"})
		w.pad(w.opts.Window - history)
	}
	if !w.opts.ForecastsFuture() {
		return nil
	}
	return w.forecast(subject)
}

// pad puts n missing rows before the first.
func (w *windows) pad(n int) {
	padding := make([]*seriesRow, n)
	for i := range padding {
		padding[i] = w.absent(w.clock.After(w.rows[0].at, i-n))
		padding[i].number, padding[i].padding = w.rows[0].number, true
		w.complete(padding[i], nil)
	}
	w.rows = append(padding, w.rows...)
}

// forecast makes the record for the future of a series.
func (w *windows) forecast(subject string) error {
	from := w.rows[len(w.rows)-1].at
	for i := range w.opts.lastStep() - w.future {
		row := w.absent(w.clock.After(from, i+1))
		row.future = true
		if err := w.add(row); err != nil {
			return err
		}
	}
	origin := len(w.rows) - 1 - w.future
	row, column := w.lacksKnown(origin)
	if row == nil {
		return w.emit(origin, w.spoiler(origin))
	}
	if row.bad == nil {
		when := w.clock.Format(row.at)
		if when == "" {
			when = fmt.Sprint("step ", slices.Index(w.rows, row)-origin)
		}
		row.bad = w.errorf(w.rows[origin], "%slacks %q for %s; add rows with the known columns and empty targets for the next %s",
			subject, column, when, wording.Plural(w.opts.lastStep(), "step"))
	}
	return w.emit(origin, row)
}

// conclude reports the windows of a labelled split that were left out.
func (w *windows) conclude(s core.Split) error {
	if s.Seen != nil && w.dropped > 0 {
		amount := fmt.Sprintf("%d of %d windows", w.dropped, w.dropped+w.made)
		warning := core.Warning{Field: "data.missing", File: s.Seen.File, Message: amount + " are left out as they lack a value; fill in the missing values"}
		core.NotesOf(s.Seen).Warnings = append(core.NotesOf(s.Seen).Warnings, core.About(s.Seen, core.Topic{Kind: "dropped windows", Amount: amount}, warning))
	}
	if w.made > 0 || s.Unlabelled {
		return nil
	}
	o := w.opts
	err := (*core.Error)(w.encoder.Rows.Source.Errorf("makes no records for this set: window %d and horizon %d need %s in succession; give more rows, or a shorter window",
		o.Window, o.lastStep(), wording.Plural(o.Window+o.lastStep(), "row")))
	if which, field := s.Tail(); which >= 0 {
		err.Path, err.Msg = field, fmt.Sprintf("makes no records for this set: it needs %s after %d earlier ones; hold out more rows",
			wording.Plural(o.steps(), "row"), o.Window+o.lastStep()-o.steps())
	}
	return err
}

// describe returns the Forecast of the window that ends at an origin.
func (w *windows) describe(origin int) *core.Forecast {
	steps, last := w.opts.steps(), w.rows[origin]
	n := steps * len(last.y)
	f := &core.Forecast{Key: w.key, Series: w.name, FirstStep: w.opts.lastStep() - steps + 1, Steps: steps, Actual: make([]float64, 0, n), Naive: make([]float64, 0, n)}
	d := core.DetailsOf(f)
	d.Last, d.Window, d.Clock, d.Times = last.last, w.opts.Window, w.clock, make([]timeaxis.Instant, 0, steps)
	for step := f.FirstStep; step <= w.opts.lastStep(); step++ {
		if origin+step < len(w.rows) {
			d.Times, f.Actual = append(d.Times, w.rows[origin+step].at), append(f.Actual, w.rows[origin+step].y...)
		} else {
			d.Times, f.Actual = append(d.Times, w.clock.After(last.at, step)), append(f.Actual, w.opts.emptyTargets().y...)
		}
		for c := range last.y {
			f.Naive = append(f.Naive, w.seasonalNaive(origin, step, c))
		}
	}
	return f
}

// seasonalNaive returns the latest value of target c up to the origin that is whole seasons before a
// step, or else the last value.
func (w *windows) seasonalNaive(origin, step, c int) float64 {
	season := w.layout.fit.Season
	for i := origin + step - (step+season-1)/season*season; i >= 0; i -= season {
		if y := w.rows[i].y[c]; !math.IsNaN(y) {
			return y
		}
	}
	return w.rows[origin].last[c]
}
