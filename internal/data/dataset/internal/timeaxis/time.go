package timeaxis

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/datafile"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tablefile"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/internal/format/cell"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Settle resolves ambiguities in the times that were read, such as whether the day or the month comes first. It returns
// an error if the dates remain ambiguous. The last argument describes the times of the training set, and is nil while
// that set is being read.
func (t *Order) Settle(o Options, src *datafile.File, fitted *shard.Time) error {
	expected := ""
	if fitted != nil {
		expected = fitted.Order
	}
	if t.Times.Settle(o.Dates, expected) == nil {
		return nil
	}
	return &datafile.Error{Path: "data.dates", File: src.Name, Msg: fmt.Sprintf(
		`dates such as 01/02/2024 may begin with the day or the month; use %s or %s`,
		remedy.Set("data.dates", cell.DayFirst), remedy.Set("data.dates", cell.MonthFirst))}
}

// Notation returns the notation of the times, so that later files can be read in the same way. Call it after Settle.
func (t *Order) Notation() shard.Time {
	return shard.Time{Order: t.Times.Order(), Part: t.Times.Part, Numbers: t.Times.Unix && !t.Times.Dates()}
}

// Sort sorts each series by time, and finds its gaps. The second argument describes the times of the training set. If
// it is nil, Sort infers the interval between rows, unless o.Irregular is set.
func (t *Order) Sort(o Options, fitted *shard.Time) {
	for i := range t.Points {
		p := &t.Points[i]
		p.At = t.Times.Value(p.Parsed)
		if i == 0 || t.Back != nil || p.Series != t.Points[i-1].Series {
			continue
		}
		if back := t.Points[i-1].At - p.At; back > 0 && (back >= hour || !mayRepeat(p)) {
			t.Back = new(*p)
		}
	}
	slices.SortStableFunc(t.Points, func(a, b Point) int {
		return cmp.Or(cmp.Compare(a.Series, b.Series), cmp.Compare(a.At, b.At))
	})
	t.Fit = fitted
	if fitted == nil {
		t.Fit = new(t.Notation())
		if !o.Irregular {
			t.measure(o.Period)
		}
	}
	daylight := !o.Legacy && t.Times.Dates() && !t.Times.IsUnix() && 0 < t.Fit.Step && t.Fit.Step < 1.01*hour
	if daylight {
		t.unfold()
	}
	t.findGaps(daylight)
}

// between calls f with each pair of consecutive points that belong to the same series.
func (t *Order) between(f func(a, b *Point)) {
	for i := 1; i < len(t.Points); i++ {
		if a, b := &t.Points[i-1], &t.Points[i]; a.Series == b.Series {
			f(a, b)
		}
	}
}

// These are durations, in seconds.
const (
	hour = 3600
	day  = 24 * hour
)

// measure stores the interval between rows in t.Fit, and detects series that skip weekends. If a period is given, the
// interval is the period's length. Otherwise it is the typical interval in the data.
func (t *Order) measure(period Period) {
	t.Fit.Step = period.Length()
	if period == "" {
		t.Fit.Step = usual(t.intervals())
	}
	t.Fit.Workdays = t.Times.Dates() && t.Fit.Step == day &&
		!slices.ContainsFunc(t.Points, func(p Point) bool { return weekday(p.At) > 4 })
}

// usual returns the typical value of the sorted intervals, or 0 if there are none. It averages all intervals near the
// median, because months differ in length and timestamps are imprecise.
func usual(all []float64) float64 {
	if len(all) == 0 {
		return 0
	}
	median := all[len(all)/2]
	sum, n := 0.0, 0
	for _, d := range all {
		if math.Abs(d-median) <= median/4 {
			sum += d
			n++
		}
	}
	return sum / float64(n)
}

// weekday returns the day of the week of a time, from 0 for Monday to 6 for Sunday.
func weekday(at float64) int { return int(math.Mod(math.Mod(math.Floor(at/day)+3, 7)+7, 7)) }

// steps returns the number of time steps from a to b, which is at least 1. It does not count weekends if the series has
// only workdays.
func (t *Order) steps(a, b float64) int32 {
	apart := b - a
	if t.Fit.Workdays {
		weeks := math.Floor(apart / (7 * day))
		apart -= float64(weeks * 2 * day)
		if weekday(b) < weekday(a) {
			apart -= 2 * day
		}
	}
	return int32(min(max(math.Round(apart/t.Fit.Step), 1), math.MaxInt32))
}

// findGaps sets Point.Steps for each row, and records gaps and duplicate times in t. If daylight is true, it ignores
// the jumps that daylight saving time causes.
func (t *Order) findGaps(daylight bool) {
	t.between(func(a, b *Point) {
		if daylight && (b.repeat && !a.repeat || skipsHour(a, b, t.Fit.Step)) {
			return
		}
		if a.At == b.At && t.Fit.Step > 0 && t.Same == nil {
			t.Same = []Point{*a, *b}
		}
		if t.Fit.Step == 0 {
			return
		}
		b.Steps = t.steps(a.At, b.At)
		if b.Steps > 1 {
			t.Gaps++
			if t.Gap == nil {
				t.Gap = new(*b)
			}
		}
	})
}

// Check returns an error if two rows of a series have the same time. For labeled data, it also returns an error for a
// gap if the job treats missing values as errors.
func (t *Order) Check(rows *tablefile.Rows) error {
	errorAt := func(p *Point, format string, args ...any) error {
		err := rows.Source.LineErrorf(p.Line, format, args...)
		err.File = t.FileOf(p, err.File)
		return err
	}
	switch {
	case t.Same != nil:
		first := fmt.Sprint("line ", t.Same[0].Line)
		if t.Same[0].File != t.Same[1].File {
			first += " of " + t.Files[t.Same[0].File]
		}
		return errorAt(&t.Same[1], "this row has the same time as %s; remove one of them, or, if the file holds several series, set data.by to the columns that identify them%s", first, t.sumRemedy())
	case t.Gaps > 0 && rows.Options.Missing == "error" && !rows.Options.Unlabeled:
		return errorAt(t.Gap, "%s missing before %s, and there are %s in all; use "+remedy.Set("data.missing", "drop")+" (or last, mean or zero), or "+remedy.Set("data.regular", false)+" if rows are not evenly spaced",
			wording.Are(int(t.Gap.Steps-1), "point in time", "points in time"), t.Times.Write(t.Gap.At), wording.Plural(t.Gaps, "gap"))
	}
	return nil
}

// Uneven reports whether the rows are irregularly spaced, meaning that more than a quarter of them follow a gap or lie
// within half a time step of the previous row.
func (t *Order) Uneven() bool {
	n := t.Gaps
	t.between(func(a, b *Point) {
		if t.Fit != nil && b.At-a.At < t.Fit.Step/2 {
			n++
		}
	})
	return 4*n > len(t.Points)
}

// IsCounter reports whether the times increase by a constant amount, like a row counter, in at least 90% of the rows.
func (t *Order) IsCounter() bool {
	even := 0
	for i := 2; i < len(t.Points); i++ {
		a, b, c := t.Times.Value(t.Points[i-2].Parsed), t.Times.Value(t.Points[i-1].Parsed), t.Times.Value(t.Points[i].Parsed)
		if b > a && c-b == b-a {
			even++
		}
	}
	return 10*even >= 9*len(t.Points)
}
