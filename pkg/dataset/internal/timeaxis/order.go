// Package timeaxis puts the rows of a table into the order of time, series by series. It infers
// the interval between rows, finds gaps and repeated times, splits each series at its end, and
// finds its season. An Order keeps one Point for each row in memory, but none of the row's values.
package timeaxis

import (
	"cmp"
	"io"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/format/cell"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/tablefile"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Options say how rows are ordered, as the fields of dataset.Series do.
type Options struct {
	Time, By  []string
	Dates     string
	PerYear   int
	Irregular bool
	Period    Period // of the rows, or "" if their times tell
	// Targets names the columns by which rows of the future are recognized; nil if there are none.
	Targets []string
	// Legacy reads times as older fits did: see shard.Fit.Forecast.
	Legacy bool
	// Times says how times are read. Its Part is that of the training file.
	Times cell.Times
}

// Point is a row of a series.
type Point struct {
	Row    int64 // number in the file
	Line   int
	File   int32 // index in Order.Files
	Series int32
	// Steps are the points in time from the row before it: 1 without a gap, and 0 if the
	// row is the first of its series.
	Steps  int32
	Parsed cell.Time
	At     float64 // the time
	// Context marks a row before the split, which windows may read but not predict. Future marks the
	// rows at the end of a series that have no target.
	Context, Future bool
	repeat          bool // its clock time occurs for the second time, at the end of daylight saving time
}

// Instant returns the time of the point.
func (p *Point) Instant() Instant { return Instant{p.At, p.Parsed.Zone} }

// Order holds the order of the rows of a split.
type Order struct {
	Points []Point    // series after series, each in the order of time
	Series []string   // their names
	Keys   [][]string // their values of Options.By
	Files  []string   // of a table of several files; otherwise one, ""
	Times  cell.Times
	Fit    *shard.Time // nil without a column of time
	Back   *Point      // the first row that is earlier than the one before it, or nil
	Same   []Point     // the first two rows of one time, in the order of the file, or nil
	Gaps   int         // how many neighbours are more than a step apart
	Gap    *Point      // after the first of them
	// Advised is for the result of Advice, which splitting the rows would change.
	Advised string

	lookalike cell.Lookalike // has seen the first column of time
	doubt     string
}

// Read reads all rows and puts those of a series together.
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
			t.Points = append(t.Points, p) // its windows get the error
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
		if p.Series = series; len(time) > 0 {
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

// addSeries returns the number of the series with a key in a new spelling, and adds that to known.
func (t *Order) addSeries(known map[string]int32, key []string, o Options) int32 {
	name := o.Name(key)
	series, ok := known[name]
	if !ok {
		series, t.Series, t.Keys = int32(len(t.Series)), append(t.Series, name), append(t.Keys, key)
	}
	known[name], known[strings.Join(key, " ")] = series, series
	return series
}

// Name returns the name of the series with these values of By.
func (o Options) Name(key []string) string {
	key = slices.Clone(key)
	for i := 0; i < len(key) && o.Times.Rules.LooseSeries(); i++ {
		key[i] = cell.Key(key[i])
	}
	return strings.Join(key, " ")
}

// FileOf returns the file of a point; table is the name of the whole table.
func (t *Order) FileOf(p *Point, table string) string { return cmp.Or(t.Files[p.File], table) }
