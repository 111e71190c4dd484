package timeaxis

import (
	"math"
	"slices"
	"time"
)

// Period is a unit of the calendar, or Step. Periods follow the clock as a file writes it, whatever
// its zone, and weeks begin on Monday.
type Period string

// Step is the period of times that are whole numbers: each number is one.
const Step Period = "step"

// Periods returns the names of the periods: those of the calendar, the shortest first, and Step.
func Periods() []string {
	return []string{"hour", "day", "week", "month", "quarter", "year", string(Step)}
}

// months returns the length of a period that consists of months, or else 0.
func (p Period) months() int64 {
	switch p {
	case "month":
		return 1
	case "quarter":
		return 3
	case "year":
		return 12
	}
	return 0
}

// Length returns the mean length of the period in seconds; 1 for Step, and 0 for no period.
func (p Period) Length() float64 {
	switch p {
	case Step:
		return 1
	case "hour":
		return hour
	case "day":
		return day
	case "week":
		return 7 * day
	}
	return float64(float64(p.months()) * month)
}

// origin returns the time at which period 0 begins.
func (p Period) origin() float64 {
	if p == "week" {
		return -3 * day // 1970 began on a Thursday
	}
	return 0
}

// Index returns the number of the period that has a time.
func (p Period) Index(at float64) int64 {
	if n := p.months(); n > 0 {
		t := time.Unix(int64(math.Floor(at)), 0).UTC()
		return (12*int64(t.Year()) + int64(t.Month()) - 1) / n
	}
	return int64(math.Floor((at - p.origin()) / p.Length()))
}

// start returns the time at which a period begins.
func (p Period) start(index int64) float64 {
	if n := p.months(); n > 0 {
		return float64(time.Date(0, time.Month(1+index*n), 1, 0, 0, 0, 0, time.UTC).Unix())
	}
	return p.origin() + float64(float64(index)*p.Length())
}

// extent is a period that has rows, with the times of its first and its last.
type extent struct {
	index       int64
	first, last float64
}

// extents returns the periods that have some times, in order.
func (p Period) extents(times []float64) (all []extent) {
	slices.Sort(times)
	for _, at := range times {
		if i := p.Index(at); len(all) == 0 || all[len(all)-1].index != i {
			all = append(all, extent{index: i, first: at})
		}
		all[len(all)-1].last = at
	}
	return all
}

// incomplete reports whether the rows of the first period begin late, and whether those of the last end
// early: by more than a twentieth of a period, compared with nine in ten of the others. So weekends,
// closing times and rows that are totals already do not count as a lack.
func (p Period) incomplete(all []extent) (first, last bool) {
	if len(all) < 2 {
		return false, false
	}
	later := func(a float64, i int64, b float64, j int64) bool { // from both ends of the periods, as months differ in length
		return min(a-p.start(i)-(b-p.start(j)), a-p.start(i+1)-(b-p.start(j+1))) > p.Length()/20
	}
	head, tail, begin, end := all[0], all[len(all)-1], 0, 0
	for _, e := range all {
		if later(head.first, head.index, e.first, e.index) {
			begin++
		}
		if later(e.last, e.index, tail.last, tail.index) {
			end++
		}
	}
	return 10*begin >= 9*(len(all)-1), 10*end >= 9*(len(all)-1)
}

// minIntervals is the number of intervals between rows from which their regularity is not chance.
const minIntervals = 5

// spacing returns the distance between the periods that have rows if it is regular and at least 3, as
// with weekly totals among days; otherwise 0. Months differ in length, and some totals may be missing.
func spacing(all []extent) int64 {
	if len(all) <= minIntervals {
		return 0
	}
	var divisor, least, most int64 = 0, math.MaxInt64, 0
	for i := 1; i < len(all); i++ {
		d := all[i].index - all[i-1].index
		for least, most = min(least, d), max(most, d); d > 0; {
			divisor, d = d, divisor%d
		}
	}
	if divisor >= 3 || least >= 3 && 8*most <= 9*least || least == 4 && most == 5 { // the last are months among weeks
		return least
	}
	return 0
}
