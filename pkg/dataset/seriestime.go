package dataset

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/format/textfile"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// settle decides what the times mean. fitted is what the training set has, or nil.
func (t *order) settle(o *Series, src *source, fitted *shard.Time) error {
	expected := ""
	if fitted != nil {
		expected = fitted.Order
	}
	if t.times.Settle(o.Dates, expected) == nil {
		return nil
	}
	return &Error{Path: "data.dates", File: src.name, Msg: fmt.Sprintf(
		`dates such as 01/02/2024 may begin with the day or the month; set dates: %s or dates: %s`, textfile.DayFirst, textfile.MonthFirst)}
}

// sort puts each series into the order of time, and finds the gaps. fitted is what the
// training set has, or nil.
func (t *order) sort(o *Series, fitted *shard.Time) {
	for i := range t.points {
		p := &t.points[i]
		p.at = t.times.Value(p.read)
		if i > 0 && p.series == t.points[i-1].series && p.at < t.points[i-1].at && t.back == 0 {
			t.back = p.line
		}
	}
	slices.SortStableFunc(t.points, func(a, b point) int {
		return cmp.Or(cmp.Compare(a.series, b.series), cmp.Compare(a.at, b.at))
	})
	if t.fit = fitted; fitted == nil {
		t.fit = &shard.Time{Order: t.times.Order()}
		if !o.Irregular {
			t.measure()
		}
	}
	t.findGaps()
}

// between calls f with the neighbours of each series.
func (t *order) between(f func(a, b *point)) {
	for i := 1; i < len(t.points); i++ {
		if a, b := &t.points[i-1], &t.points[i]; a.series == b.series {
			f(a, b)
		}
	}
}

// day is that of a daily series, in seconds.
const day = 86400

// measure finds the usual time between neighbours. Months differ in length, and clocks are
// not exact, so it is the mean of all that are near the median.
func (t *order) measure() {
	var all []float64
	t.between(func(a, b *point) {
		if b.at > a.at {
			all = append(all, b.at-a.at)
		}
	})
	if len(all) == 0 {
		return
	}
	slices.Sort(all)
	median := all[len(all)/2]
	sum, n := 0.0, 0
	for _, d := range all {
		if math.Abs(d-median) <= median/4 {
			sum += d
			n++
		}
	}
	t.fit.Step = sum / float64(n)
	t.fit.Workdays = t.times.Dates() && t.fit.Step == day &&
		!slices.ContainsFunc(t.points, func(p point) bool { return weekday(p.at) > 4 })
}

// weekday returns 0 for a Monday.
func weekday(at float64) int { return int(math.Mod(math.Mod(math.Floor(at/day)+3, 7)+7, 7)) }

// steps returns how many points in time b is after a.
func (t *order) steps(a, b float64) int32 {
	apart := b - a
	if t.fit.Workdays {
		weeks := math.Floor(apart / (7 * day))
		apart -= float64(weeks * 2 * day)
		if weekday(b) < weekday(a) {
			apart -= 2 * day
		}
	}
	return int32(min(max(math.Round(apart/t.fit.Step), 1), math.MaxInt32))
}

// findGaps counts the points in time from each row to the next.
func (t *order) findGaps() {
	t.between(func(a, b *point) {
		if a.at == b.at && t.fit.Step > 0 && t.same == nil {
			t.same = []int{min(a.line, b.line), max(a.line, b.line)}
		}
		if t.fit.Step == 0 {
			return
		}
		if b.steps = t.steps(a.at, b.at); b.steps > 1 {
			if t.gaps++; t.gap == nil {
				t.gap = b
			}
		}
	})
}

// check refuses rows of one time, and gaps if missing values are an error.
func (t *order) check(rows *csvRows) error {
	switch {
	case t.same != nil:
		return rows.src.badLine(t.same[1], "has the same time as line %d; remove one, or name the columns that tell series apart in by", t.same[0])
	case t.gaps > 0 && rows.opts.Missing == "error" && !rows.opts.unlabelled:
		return rows.src.badLine(t.gap.line, "%s missing before %s, and there are %s in all; set missing: drop, last, mean or zero, or regular: false if rows are not evenly spaced",
			are(int(t.gap.steps-1), "point in time", "points in time"), t.times.Write(t.gap.at), plural(t.gaps, "gap"))
	}
	return nil
}

func are(n int, one, many string) string {
	if n == 1 {
		return "1 " + one + " is"
	}
	return fmt.Sprintf("%d %s are", n, many)
}

// counts reports whether the times are numbers that go up evenly, but for a few rows.
func (t *order) counts() bool {
	even := 0
	for i := 2; i < len(t.points); i++ {
		a, b, c := t.times.Value(t.points[i-2].read), t.times.Value(t.points[i-1].read), t.times.Value(t.points[i].read)
		if b > a && c-b == b-a {
			even++
		}
	}
	return 10*even >= 9*len(t.points)
}

// warnings says where time does not go evenly from row to row.
func (o *Series) warnings(ctx context.Context, e *env, s split, rows *csvRows, t *order) []Warning {
	warn := func(line int, format string, args ...any) Warning {
		return Warning{Field: "data.time", File: rows.src.name, Line: line, Message: fmt.Sprintf(format, args...)}
	}
	var out []Warning
	if t.back > 0 {
		out = append(out, warn(t.back, "is earlier than the row before it; the rows were sorted"))
	}
	if t.gaps > 0 {
		gap := "a gap"
		if t.gaps > 1 {
			gap = fmt.Sprintf("the first of %d gaps", t.gaps)
		}
		out = append(out, warn(t.gap.line, "comes after %s in time; fill in what you can, missing: %s decides about the rest", gap, o.Missing))
	}
	if len(o.Time) > 0 {
		return out
	}
	for _, name := range rows.names {
		if name == "" || rows.opts.kind(name) != colIgnore || slices.Contains(o.By, name) {
			continue
		}
		timed := *o
		timed.Time, timed.Missing = []string{name}, "drop"
		s.part = part{}
		t, again, err := timed.readOrder(ctx, e, s, rows.opts.named())
		if err != nil {
			continue // no column of time
		}
		if err = again.Close(); err != nil || t.times.Settle(o.Dates, textfile.DayFirst) != nil || !t.times.Dates() && !t.counts() {
			continue
		}
		t.sort(o, nil)
		if t.back+t.gaps+len(t.same) > 0 {
			return append(out, warn(0, "column %q shows gaps or steps back in time, but rows are taken as evenly spaced; set time: %s, and by if there are several series", name, name))
		}
	}
	return out
}
