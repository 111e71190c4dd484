package timeaxis

import (
	"fmt"
	"iter"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/datafile"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/partition"
	"github.com/lockstep-ml/lockstep/internal/format/cell"
)

// Tail specifies the rows that are held out at the end of each series: a fraction of the rows, the last few rows, or
// all rows from a given time on. If none of these is set, no rows are held out.
type Tail struct {
	Field    string // Field is the job field that specifies the tail, for error messages.
	Fraction float64
	Last     int64
	From     string
}

// Runs yields the points of each series.
func (t *Order) Runs() iter.Seq[[]Point] {
	return func(yield func([]Point) bool) {
		for begin, end := 0, 0; begin < len(t.Points); begin = end {
			for end < len(t.Points) && t.Points[end].Series == t.Points[begin].Series {
				end++
			}
			if !yield(t.Points[begin:end]) {
				return
			}
		}
	}
}

// keep calls f with the points of each series, and keeps only the points that f returns.
func (t *Order) keep(f func(run []Point) []Point) {
	var kept []Point
	for run := range t.Runs() {
		kept = append(kept, f(run)...)
	}
	t.Points = kept
}

// MarkFuture clears Point.Future everywhere except in the unbroken run of rows without targets at the end of each
// series. If drop is true, it removes those final rows.
func (t *Order) MarkFuture(drop bool) {
	t.keep(func(run []Point) []Point {
		end := len(run)
		for end > 0 && run[end-1].Future {
			end--
		}
		for i := range end {
			run[i].Future = false
		}
		if drop {
			return run[:end]
		}
		return run
	})
}

// Split reduces each series to one part of a train/validation/test split. It cuts tails[0] off the end of the series,
// and then tails[1] off the remainder. The second argument is the index of the tail to keep, or -1 to keep the
// remaining training rows.
//
// When it keeps a tail, it also keeps some preceding rows as input for the first windows, and marks them as Context.
// The last argument is the maximum number of those rows.
func (t *Order) Split(tails [2]Tail, which, context int) error {
	var from [2]float64
	for i, tail := range tails {
		var err error
		if from[i], err = t.start(tail); err != nil {
			return err
		}
	}
	t.keep(func(run []Point) []Point {
		for i, tail := range tails {
			_, border := partition.Part{Fraction: tail.Fraction}.Range(int64(len(run)))
			border = max(border-tail.Last, 0)
			for border > 0 && run[border-1].Instant().Local() >= from[i] {
				border--
			}
			switch {
			case i != which:
				run = run[:border]
			case int(border) == len(run):
				return nil
			default:
				return withContext(run, int(border), context)
			}
		}
		return run
	})
	return nil
}

// withContext returns run[border:], preceded by up to n earlier points, which it marks as Context.
func withContext(run []Point, border, n int) []Point {
	first := max(border-n, 0)
	for i := first; i < border; i++ {
		run[i].Context = true
	}
	return run[first:]
}

// start returns the time at which a tail begins, or +Inf if the tail is not specified by a time.
func (t *Order) start(tail Tail) (float64, error) {
	if tail.From == "" {
		return math.Inf(1), nil
	}
	// Try the notation of the time column first, and then any supported notation.
	for _, times := range []cell.Times{t.Times, {}} {
		if v, err := times.Read(tail.From); err == nil && times.Settle(t.Times.Order(), "") == nil && times.Dates() == t.Times.Dates() {
			return Instant{times.Value(v), v.Zone}.Local(), nil
		}
	}
	return 0, &datafile.Error{Path: tail.Field + ".from", Msg: fmt.Sprintf("%q does not match the format of the time column; expected a time such as %s",
		tail.From, t.Times.Write(t.Points[len(t.Points)-1].At))}
}

// Precede reduces the rows of an earlier file to the history that windows in a later file need. The map argument holds,
// for each series, the time at which its rows in the later file begin.
//
// If a series ends immediately before that time, Precede keeps its last n points and marks them as Context. It also
// moves the series' time in the map back to the first of those points. It drops all other series.
func (t *Order) Precede(starts map[string]float64, n int) {
	t.keep(func(run []Point) []Point {
		last := run[len(run)-1]
		start, ok := starts[t.Series[last.Series]]
		if !ok || start <= last.At || t.Fit.Step > 0 && t.steps(last.At, start) > 1 {
			return nil
		}
		run = withContext(run, len(run), n)
		starts[t.Series[last.Series]] = run[0].At
		return run
	})
}

// HasOwnRows reports whether the order has any row that belongs to the split itself, as opposed to the Context rows
// before it.
func (t *Order) HasOwnRows() bool {
	return slices.ContainsFunc(t.Points, func(p Point) bool { return !p.Context })
}

// Rows returns the set of row numbers of the points for which f returns true.
func (t *Order) Rows(f func(*Point) bool) *partition.RowSet {
	set := &partition.RowSet{}
	for i := range t.Points {
		if f(&t.Points[i]) {
			set.Add(t.Points[i].Row)
		}
	}
	set.Count()
	return set
}
