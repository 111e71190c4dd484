package timeaxis

import (
	"math"
	"slices"
	"time"
)

// Period is a unit of time to which rows can be resampled: a calendar unit such as "day", or Step. Periods follow the
// wall-clock time that is written in the file, regardless of its time zone. Weeks begin on Monday.
type Period string

// Step is the period for times that are integers. Each integer is its own period.
const Step Period = "step"

// Periods returns the names of all periods: the calendar periods from shortest to longest, followed by Step.
func Periods() []string {
	return []string{"hour", "day", "week", "month", "quarter", "year", string(Step)}
}

// months returns the length of the period in months, or 0 if the period is not made of whole months.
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

// Length returns the mean length of the period in seconds. It returns 1 for Step, and 0 for the empty period.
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

// Index returns the index of the period that contains the given time.
func (p Period) Index(at float64) int64 {
	if n := p.months(); n > 0 {
		t := time.Unix(int64(math.Floor(at)), 0).UTC()
		return (12*int64(t.Year()) + int64(t.Month()) - 1) / n
	}
	return int64(math.Floor((at - p.origin()) / p.Length()))
}

// start returns the time at which the period with the given index begins.
func (p Period) start(index int64) float64 {
	if n := p.months(); n > 0 {
		return float64(time.Date(0, time.Month(1+index*n), 1, 0, 0, 0, 0, time.UTC).Unix())
	}
	return p.origin() + float64(float64(index)*p.Length())
}

// extent describes a period that contains rows: its index, and the times of its first and last rows.
type extent struct {
	index       int64
	first, last float64
}

// extents returns the periods that contain at least one of the times, in ascending order. It sorts times in place.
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

// incomplete reports whether the first and the last period are only partly covered by rows.
//
// The first period is incomplete if its rows begin more than a twentieth of a period later than they do in at least 90%
// of the other periods. The last period is incomplete if its rows end that much earlier. Comparing periods with each
// other keeps weekends, closing hours and rows that are already totals from looking like missing data.
func (p Period) incomplete(all []extent) (first, last bool) {
	if len(all) < 2 {
		return false, false
	}
	// Measure from both ends of the periods, because months differ in length.
	later := func(a float64, i int64, b float64, j int64) bool {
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

// minIntervals is the minimum number of intervals between rows that spacing needs to rule out a regular pattern by
// chance.
const minIntervals = 5

// spacing detects rows that are much coarser than the period, such as weekly totals that are resampled to days. It
// returns the distance between the periods that have rows, if that distance is regular and at least 3. Otherwise it
// returns 0. It allows for months of different lengths, and for some missing totals.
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
	// Distances of 4 and 5 are monthly rows among weekly periods.
	if divisor >= 3 || least >= 3 && 8*most <= 9*least || least == 4 && most == 5 {
		return least
	}
	return 0
}
