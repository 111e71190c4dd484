package timeaxis

import (
	"fmt"
	"iter"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/format/cell"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/datafile"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/partition"
)

// Tail says which rows a split holds out at the end of each series: a fraction, a number, or those
// from a time on. With none of them it holds out nothing.
type Tail struct {
	Field    string // of the job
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

// keep replaces the points of each series by the part of them that f returns.
func (t *Order) keep(f func(run []Point) []Point) {
	var kept []Point
	for run := range t.Runs() {
		kept = append(kept, f(run)...)
	}
	t.Points = kept
}

// MarkFuture leaves Future set only in the rows at the end of a series. With drop it removes them.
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

// Split cuts the tails off each series, one after the other, and keeps tail number which, or with -1
// what remains. Up to context rows before a tail are kept as its Context.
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

// withContext returns the points from border on, after up to n of the earlier ones as their Context.
func withContext(run []Point, border, n int) []Point {
	first := max(border-n, 0)
	for i := first; i < border; i++ {
		run[i].Context = true
	}
	return run[first:]
}

// start returns the time at which a tail begins, or infinity if it does not go by time.
func (t *Order) start(tail Tail) (float64, error) {
	if tail.From == "" {
		return math.Inf(1), nil
	}
	for _, times := range []cell.Times{t.Times, {}} { // written as the column is, or in any way
		if v, err := times.Read(tail.From); err == nil && times.Settle(t.Times.Order(), "") == nil && times.Dates() == t.Times.Dates() {
			return Instant{times.Value(v), v.Zone}.Local(), nil
		}
	}
	return 0, &datafile.Error{Path: tail.Field + ".from", Msg: fmt.Sprintf("%q is not a time as the column has them; expected one such as %s",
		tail.From, t.Times.Write(t.Points[len(t.Points)-1].At))}
}

// Precede keeps, as Context, the last n points of each series that ends just before its time in
// starts, and moves those times back to the points that it keeps.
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

// HasOwnRows reports whether any point is not Context.
func (t *Order) HasOwnRows() bool {
	return slices.ContainsFunc(t.Points, func(p Point) bool { return !p.Context })
}

// Rows returns the rows of the points for which f is true.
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
