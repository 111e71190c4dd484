// Package timeseries puts the rows of a table into the order of time, series by series. It infers
// the interval between rows, finds gaps and repeated times, and splits each series at its end.
// It keeps one Point for each row in memory, but none of the row's values.
package timeseries

import (
	"cmp"
	"errors"
	"io"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/format/textfile"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/partition"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/tabular"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Options say how rows are ordered, as the fields of dataset.Series do.
type Options struct {
	Time, By  []string
	Dates     string
	Irregular bool
}

// Point is a row of a series.
type Point struct {
	Row    int64 // number in the file
	Line   int
	Series int32
	// Steps are the points in time from the row before it: 1 without a gap, and 0 if the
	// row is the first of its series.
	Steps  int32
	Parsed textfile.Time
	At     float64 // the time
}

// Order holds the order of the rows of a split.
type Order struct {
	Points []Point  // series after series, each in the order of time
	Series []string // their names
	Times  textfile.Times
	Fit    *shard.Time // nil without a column of time
	Back   int         // the line of the first row that is earlier than the one before it, or 0
	Same   []int       // the lines of the first two rows of one time, or nil
	Gaps   int         // how many neighbours are more than a step apart
	Gap    *Point      // after the first of them
}

// Read reads all rows and puts those of a series together.
func (t *Order) Read(o Options, rows *tabular.Rows) error {
	time, err := rows.FindFor("data.time", o.Time)
	if err != nil {
		return err
	}
	by, err := rows.FindFor("data.by", o.By)
	if err != nil {
		return err
	}
	known := map[string]int32{}
	for {
		err := rows.Next()
		if err == io.EOF {
			break
		}
		p := Point{Row: rows.Number, Line: rows.Line, Steps: 1}
		if row := tabular.RowError(err); row != nil && rows.Options.Unlabeled && len(time)+len(by) == 0 {
			t.Points = append(t.Points, p) // its windows get the error
			continue
		}
		if err != nil {
			return err
		}
		name := rows.Join(by)
		series, ok := known[name]
		if !ok {
			series = int32(len(known))
			known[name], t.Series = series, append(t.Series, name)
		}
		if p.Series = series; len(time) > 0 {
			if p.Parsed, err = t.Times.Read(rows.Join(time)); err != nil {
				return rows.Source.LineErrorf(rows.Line, "column %q: %q %v; %s", strings.Join(o.Time, " "), wording.Clip(rows.Join(time)), err, remedyOfTime(err))
			}
		}
		t.Points = append(t.Points, p)
	}
	slices.SortStableFunc(t.Points, func(a, b Point) int { return cmp.Compare(a.Series, b.Series) })
	return nil
}

func remedyOfTime(err error) string {
	switch {
	case errors.Is(err, textfile.ErrNoDate):
		return "name the column of the date too, such as time: [date, time]"
	case errors.Is(err, textfile.ErrCentury):
		return "write years with four digits"
	case errors.Is(err, textfile.ErrMixedTimes):
		return "write all in one way, such as 2024-01-31"
	}
	return "correct it, for example to 2024-01-31 or 2024-01-31 13:45, or remove the row"
}

// Split keeps the points of a part: a fraction takes the last ones of each series.
func (t *Order) Split(p partition.Part) {
	p.Skip, p.Take = 0, 0
	var kept []Point
	for begin := 0; begin < len(t.Points); {
		end := begin
		for end < len(t.Points) && t.Points[end].Series == t.Points[begin].Series {
			end++
		}
		lo, hi := p.Range(int64(end - begin))
		if run := t.Points[begin:end][lo:hi]; len(run) > 0 {
			run[0].Steps = 0
			kept = append(kept, run...)
		}
		begin = end
	}
	t.Points = kept
}

// Part returns the part of a file that the points are.
func (t *Order) Part() partition.Part {
	set := &partition.RowSet{}
	for _, p := range t.Points {
		set.Add(p.Row)
	}
	set.Count()
	return partition.Part{Rows: set}
}
