package timeaxis

import (
	"cmp"
	"math"
	"slices"
	"time"
)

// Local times without a zone repeat an hour when daylight saving time ends, and skip an hour when it begins, although
// the rows are still evenly spaced. Because the zone is unknown, this file accepts such a jump on any night on which
// Europe, North America, Australia or New Zealand change their clocks.

// changeNight returns the month and day of a time. ok reports whether the time lies between 01:00 and 03:59 on a
// Sunday, which is when clocks change for daylight saving time.
func changeNight(at float64) (month time.Month, dayOfMonth int, ok bool) {
	t := time.Unix(int64(math.Floor(at)), 0).UTC()
	return t.Month(), t.Day(), t.Weekday() == time.Sunday && 1 <= t.Hour() && t.Hour() <= 3
}

// mayRepeat reports whether the local time of p could occur twice because daylight saving time ends on that night.
func mayRepeat(p *Point) bool {
	month, d, ok := changeNight(p.At)
	last, first := d >= 24, d <= 7
	return ok && !p.Parsed.Zone.Given &&
		(last && (month == time.March || month == time.September || month == time.October) || first && (month == time.April || month == time.November))
}

// skipsHour reports whether exactly one hour is missing between the rows a and b, on a night when daylight saving time
// may begin.
func skipsHour(a, b *Point, step float64) bool {
	if math.Abs(b.At-a.At-step-hour) > step/2 || b.Parsed.Zone.Given {
		return false
	}
	month, d, ok := changeNight(b.At - hour)
	last, first, second := d >= 24, d <= 7, 8 <= d && d <= 14
	return ok && (month == time.March && (second || last) || month == time.September && last || first && (month == time.April || month == time.October))
}

// unfold fixes the order of rows in the hour that repeats when daylight saving time ends. Sorting by time interleaves
// the two passes through that hour, and unfold moves the second pass after the first. The points must already be
// sorted.
func (t *Order) unfold() {
	found := false
	t.between(func(a, b *Point) {
		b.repeat = a.At == b.At && !a.repeat && mayRepeat(b)
		found = found || b.repeat
	})
	if !found {
		return
	}
	pass := func(p Point) float64 {
		n := float64(2 * math.Floor(p.At/hour))
		if p.repeat {
			return n + 1
		}
		return n
	}
	slices.SortStableFunc(t.Points, func(a, b Point) int { return cmp.Or(cmp.Compare(a.Series, b.Series), cmp.Compare(pass(a), pass(b))) })
}
