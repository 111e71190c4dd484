// Package timeaxis sorts the rows of a table by time, separately for each series in the table. It infers the interval
// between rows, and finds gaps and duplicate times. It also splits held-out rows off the end of each series, resamples
// rows to calendar periods, detects seasonality, and computes exponential smoothing forecasts.
//
// The central type is [Order]. It keeps one [Point] per row in memory, but none of the row's values.
//
// A future row is a row at the end of a series whose targets are all empty. Such rows supply inputs that are known in
// advance for the time that is forecast.
package timeaxis

import (
	"cmp"
	"io"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tablefile"
	"github.com/lockstep-ml/lockstep/internal/format/cell"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Options controls how rows are ordered. Most fields have the same meaning as in dataset.Series.
type Options struct {
	Time, By  []string
	Dates     string
	PerYear   int
	Irregular bool
	// Period is the period to which the rows are resampled. If it is "", the interval is inferred from the times.
	Period Period
	// Targets lists the target columns. A row at the end of a series in which all of them are empty is a future row. If
	// Targets is nil, there are no future rows.
	Targets []string
	// Legacy reads times as older releases did, for a model from such a release, which has no shard.Fit.Forecast. In
	// particular, it disables the handling of daylight saving time.
	Legacy bool
	// Times is the parser for the time values. Its Part field, which says whether a number next to a year counts
	// months, quarters or weeks, must have the value that was found for the training file.
	Times cell.Times
}

// Point holds the location and the time of one row of a series.
type Point struct {
	Row    int64 // Row is the row's number in the file.
	Line   int
	File   int32 // index in Order.Files
	Series int32
	// Steps is the number of time steps since the previous row of the series. It is 1 if there is no gap, and also for
	// the first row.
	Steps  int32
	Parsed cell.Time
	At     float64 // At is the row's time, in seconds since 1970 or as a plain number.
	// Context marks a row that precedes the split. A window may use it as input, but not as a target. Future marks a
	// row at the end of a series that has no target values.
	Context, Future bool
	repeat          bool // repeat is true if the row's local time occurs for the second time, because daylight saving time has ended.
}

// Instant returns the time of the point.
func (p *Point) Instant() Instant { return Instant{p.At, p.Parsed.Zone} }

// Order holds the rows of a split, grouped by series and sorted by time.
type Order struct {
	Points []Point    // Points has one entry per row, sorted by series and then by time.
	Series []string   // Series holds the name of each series.
	Keys   [][]string // Keys holds each series' values of the Options.By columns.
	Files  []string   // Files lists the files of a multi-file table. For a single file it has one entry, "".
	Times  cell.Times
	Fit    *shard.Time // Fit describes the notation and the interval of the times. It is nil if there is no time column.
	Back   *Point      // Back is the first row in the file that is earlier than the previous row of its series, or nil.
	Same   []Point     // Same holds the first two rows of a series that have the same time, in file order, or is nil.
	Gaps   int         // Gaps is the number of places where consecutive rows are more than one time step apart.
	Gap    *Point      // Gap is the row that follows the first gap, or nil.
	// Advised holds the warning from Order.Advice that the rows look like a log of events. The caller stores it here
	// before it splits the rows, because splitting would change the result of Advice.
	Advised string

	lookalike cell.Lookalike // lookalike inspects the first time column for values that could be misinterpreted.
	doubt     string
}

// Read reads the time and the series of every row, and groups the rows by series. It does not sort them by time yet.
func (t *Order) Read(o Options, rows *tablefile.Rows) error {
	time, err := rows.FindFor("data.time", o.Time)
	if err != nil {
		return err
	}
	by, err := rows.FindFor("data.by", o.By)
	if err != nil {
		return err
	}
	targets, err := rows.FindFor("data.target", o.Targets)
	if err != nil {
		return err
	}
	t.Times = o.Times
	t.guessPart(o, rows, time)
	known := map[string]int32{}
	for {
		err := rows.Next()
		if err == io.EOF {
			break
		}
		if n := len(t.Files); n == 0 || t.Files[n-1] != rows.FileName() {
			t.Files = append(t.Files, rows.FileName())
		}
		p := Point{Row: rows.Number, Line: rows.Line, File: int32(len(t.Files) - 1), Steps: 1}
		if row := tablefile.RowError(err); row != nil && rows.Options.Unlabeled && len(time)+len(by) == 0 {
			known[""], t.Series, t.Keys = 0, []string{""}, [][]string{nil}
			// Keep the unreadable row. Its error is reported later, with each window that contains it.
			t.Points = append(t.Points, p)
			continue
		}
		if err != nil {
			return err
		}
		series, ok := known[rows.Join(by)]
		if !ok {
			series = t.addSeries(known, rows.Take(by), o)
		}
		p.Future = len(targets) > 0 && !slices.ContainsFunc(targets, func(at int) bool { return !rows.Missing(at, rows.Field(at)) })
		p.Series = series
		if len(time) > 0 {
			if p.Parsed, err = rows.Time(&t.Times, time...); err != nil {
				return err
			}
			t.lookalike.See(rows.Field(time[0]))
		}
		t.Points = append(t.Points, p)
	}
	slices.SortStableFunc(t.Points, func(a, b Point) int { return cmp.Compare(a.Series, b.Series) })
	return t.checkYears(o, rows)
}

// addSeries returns the index of the series with the given key, and creates the series if it is new. The map argument
// caches the index for each spelling of a key, and does not contain this spelling yet. addSeries adds both this
// spelling and the normalized name to the map.
func (t *Order) addSeries(known map[string]int32, key []string, o Options) int32 {
	name := o.Name(key)
	series, ok := known[name]
	if !ok {
		series, t.Series, t.Keys = int32(len(t.Series)), append(t.Series, name), append(t.Keys, key)
	}
	known[name], known[strings.Join(key, " ")] = series, series
	return series
}

// Name returns the name of the series whose Options.By columns have the values in key.
func (o Options) Name(key []string) string {
	key = slices.Clone(key)
	for i := 0; i < len(key) && o.Times.Rules.LooseSeries(); i++ {
		key[i] = cell.Key(key[i])
	}
	return strings.Join(key, " ")
}

// FileOf returns the name of the file that contains the point. For a table with a single file, it returns the given
// name of the whole table.
func (t *Order) FileOf(p *Point, table string) string { return cmp.Or(t.Files[p.File], table) }
