package series

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/encoder"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tables"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/timeaxis"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// seriesRow is one time step of a series.
type seriesRow struct {
	rowNotes
	x     []byte    // the encoded inputs
	ahead []byte    // ahead holds the encoded inputs that are known in advance, followed by the calendar features.
	y     []float64 // y holds the unscaled targets, or a class index. A missing target is NaN.
	last  []float64 // last holds the most recent non-missing value of each target up to this row, or NaN if there is none.
	at    timeaxis.Instant

	number int64  // number is the row's number in the file. A row that fills a gap has the number of the next real row.
	file   string // file is the name of the row's file, if the table consists of several files.
	line   int
	kept   []string
	real   bool // real is true if the row comes from the file, and false if it was filled in.
	// context is true for a row that precedes the split, and may therefore be an input but not a target. The field
	// future is true for a row that comes after the last known target.
	context, future bool
	padding         bool // padding is true if the row was inserted before a history that is shorter than a window.
	unusable        bool // unusable is true if no window may contain this row. During prediction, the row's error gives the reason.
}

// windows slides a window over the rows of each series, and builds the records. Time steps that are absent from the
// file become rows of missing values. The last row of a window is called its origin:
//
//	... | window: Window rows, the origin last | ... | targets: from the first step to Horizon |
//
// For labeled data, a record is built as soon as its last target row is added. For prediction, every row is an origin,
// unless [Series.ForecastsFuture] is true. In that case only the last row of each series' history is.
type windows struct {
	opts    *Series
	encoder *tables.RowEncoder
	layout  *recordLayout
	clock   timeaxis.Clock
	f       func(*core.Record) error

	name     string // name is the name of the current series.
	key      []string
	rows     []*seriesRow // rows holds the most recent rows of the current series.
	capacity int          // capacity is the number of rows to keep, which is what a record and its naive forecast need.
	origins  int          // origins counts the current series' windows so far, to apply the stride.
	future   int          // future is the number of buffered rows that lie after the last known target.

	pending []core.Warning // pending holds the warnings about the rows that were added since the last record.
	// made counts the records that were built, and dropped counts the windows that were skipped for missing values.
	made, dropped int64
}

func (o *Series) newWindows(c *tables.RowEncoder, m *shard.Manifest, clock timeaxis.Clock, f func(*core.Record) error) (*windows, error) {
	layout, err := o.newRecordLayout(c, m)
	if err != nil {
		return nil, err
	}
	return &windows{opts: o, encoder: c, layout: layout, clock: clock, f: f, capacity: o.lookBack(&layout.fit) + o.lastStep()}, nil
}

// begin resets w for a new series.
func (w *windows) begin(name string, key []string) {
	w.name, w.key, w.rows, w.origins, w.future = name, key, nil, 0, 0
}

// errorf returns an error about a row.
func (w *windows) errorf(row *seriesRow, format string, args ...any) *core.Error {
	err := w.encoder.Rows.Source.LineErrorf(row.line, format, args...)
	err.File = cmp.Or(row.file, err.File)
	return (*core.Error)(err)
}

// addGap fills a gap of n time steps, which ends at the given row, with rows of missing values. It adds at most
// w.capacity rows, because no record reads more.
func (w *windows) addGap(n int, next *seriesRow) error {
	count := min(n, w.capacity)
	for i := range count {
		row := w.absent(w.clock.After(next.at, i-count))
		if next.future { // In a gap before a future row, add the earliest steps, because the forecast begins there.
			row.at = w.clock.After(next.at, i-n)
		}
		row.number, row.context, row.future = next.number, next.context, next.future
		if row.unusable && !row.future {
			row.bad = w.errorf(next, "%s missing before %s; fill in what the window needs",
				wording.Are(n, "point in time", "points in time"), w.clock.Format(next.at))
		}
		if err := w.add(row); err != nil {
			return err
		}
	}
	return nil
}

// absent returns a row for the given time in which all values are missing.
func (w *windows) absent(at timeaxis.Instant) *seriesRow {
	row := w.opts.emptyTargets()
	row.at, row.unusable = at, w.encoder.Opts.Missing == "error" || w.encoder.Opts.Missing == "drop"
	for i, col := range w.encoder.Inputs {
		row.lost = append(row.lost, i)
		if col.Fill != nil {
			row.x, _ = col.Encode(row.x, encoder.Value{Number: *col.Fill})
		} else {
			row.x = append(row.x, make([]byte, 4*col.Numbers)...)
		}
	}
	return row
}

// add appends the next row of the series. If the row completes a record, add passes that record to w.f.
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
		return w.emit(newest, w.unusableRow(newest))
	}
	return nil
}

// complete finishes a row before it is added. It takes over the last known targets from the previous row, which may be
// nil. If data.missing is "last", it also forward-fills missing inputs. Finally, it marks unusable rows, and encodes
// the features that are known in advance.
func (w *windows) complete(row, before *seriesRow) {
	missing := w.encoder.Opts.Missing
	row.unusable = row.unusable || row.bad != nil || len(row.lost) > 0 && missing == "drop"
	row.last = slices.Clone(row.y)
	if before != nil {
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

// unusableRow looks for rows that no window may contain. It returns the last such row in the window that ends at
// w.rows[origin], or nil if there is none.
func (w *windows) unusableRow(origin int) *seriesRow {
	for _, row := range slices.Backward(w.rows[origin+1-w.opts.Window : origin+1]) {
		if row.unusable {
			return row
		}
	}
	return nil
}

// lacksKnown looks for a missing value in the columns that are known in advance. The window that ends at w.rows[origin]
// reads these columns from later rows. lacksKnown returns the first such row that lacks a value, and the column's name.
// It returns nil if nothing is missing.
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

// emitLabelled builds the labeled record whose last target is the newest row. It skips the record if its targets begin
// before the split, if the stride excludes it, or if values are missing that it needs.
func (w *windows) emitLabelled(origin int) error {
	targets := w.rows[max(len(w.rows)-w.opts.steps(), 0):]
	if origin+1 < w.opts.Window || targets[0].context {
		return nil
	}
	w.origins++
	if (w.origins-1)%max(w.opts.Stride, 1) != 0 {
		return nil
	}
	usable := w.rows[origin].real && w.unusableRow(origin) == nil && slices.ContainsFunc(targets, func(row *seriesRow) bool {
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

// emit builds the record for the window that ends at w.rows[origin], and passes it to the callback w.f. If the window
// has an unusable row, the caller passes that row, and the record carries its error.
func (w *windows) emit(origin int, unusable *seriesRow) error {
	w.made++
	if w.encoder.Unlabelled() && unusable == nil {
		w.warnFilled(origin)
	}
	r := w.layout.record(w, origin)
	r.Warnings, w.pending = w.pending, nil
	if unusable != nil {
		r.Err = unusable.bad
	}
	return w.f(r)
}

// end finishes the current series. During prediction, it emits the series' forecast if [Series.ForecastsFuture] is
// true, and reports a series that is shorter than a window. The argument selects whether messages include the name of
// the series.
func (w *windows) end(named bool) error {
	if !w.encoder.Unlabelled() {
		return nil
	}
	subject, history := "the series ", len(w.rows)-w.future
	if named {
		subject = fmt.Sprintf("series %q ", w.name)
	}
	if history < w.opts.Window {
		last := w.rows[max(history-1, 0)]
		short := w.errorf(last, "%shas %s, but the model reads a window of %d", subject, wording.Plural(history, "row"), w.opts.Window)
		if history == 0 || !w.opts.ForecastsFuture() || w.absent(last.at).unusable {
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

// pad inserts n rows of missing values before the first row.
func (w *windows) pad(n int) {
	padding := make([]*seriesRow, n)
	for i := range padding {
		padding[i] = w.absent(w.clock.After(w.rows[0].at, i-n))
		padding[i].number, padding[i].padding = w.rows[0].number, true
		w.complete(padding[i], nil)
	}
	w.rows = append(padding, w.rows...)
}

// forecast emits the record that forecasts the steps after the end of the current series. subject is the prefix that
// identifies the series in error messages.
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
		return w.emit(origin, w.unusableRow(origin))
	}
	if row.bad == nil {
		when := w.clock.Format(row.at)
		if when == "" {
			when = fmt.Sprint("step ", slices.Index(w.rows, row)-origin)
		}
		row.bad = w.errorf(w.rows[origin], "%shas no value of the known column %q for %s; add rows with the known columns and empty targets for the next %s",
			subject, column, when, wording.Plural(w.opts.lastStep(), "step"))
	}
	return w.emit(origin, row)
}

// conclude runs after all series of a split have been read. It adds a warning if windows were skipped for missing
// values, and returns an error if a labeled split has produced no records.
func (w *windows) conclude(s core.Split) error {
	if s.Seen != nil && w.dropped > 0 {
		amount := fmt.Sprintf("%d of %d windows", w.dropped, w.dropped+w.made)
		warning := core.Warning{Field: "data.missing", File: s.Seen.File, Message: amount + " are left out because they contain a missing value; fill in the missing values"}
		core.NotesOf(s.Seen).Warnings = append(core.NotesOf(s.Seen).Warnings, core.About(s.Seen, core.Topic{Kind: "dropped windows", Amount: amount}, warning))
	}
	if w.made > 0 || s.Unlabelled {
		return nil
	}
	o := w.opts
	err := (*core.Error)(w.encoder.Rows.Source.Errorf("this split is too short: window %d and horizon %d need %s in succession; add more rows, or use a shorter window",
		o.Window, o.lastStep(), wording.Plural(o.Window+o.lastStep(), "row")))
	if which, field := s.Tail(); which >= 0 {
		err.Path, err.Msg = field, fmt.Sprintf("this split is too short: one forecast needs %s after %d earlier ones; hold out more rows",
			wording.Plural(o.steps(), "row"), o.Window+o.lastStep()-o.steps())
	}
	return err
}

// describe returns the forecast metadata of the window that ends at w.rows[origin]: the times, the actual values and
// the naive baseline of each step.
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

// seasonalNaive returns the seasonal naive forecast of target column c, for the row that lies the given number of steps
// after w.rows[origin]. The forecast is the latest known value that lies a whole number of seasons before that row. If
// there is none, it returns the last known value.
func (w *windows) seasonalNaive(origin, step, c int) float64 {
	season := w.layout.fit.Season
	for i := origin + step - (step+season-1)/season*season; i >= 0; i -= season {
		if y := w.rows[i].y[c]; !math.IsNaN(y) {
			return y
		}
	}
	return w.rows[origin].last[c]
}
