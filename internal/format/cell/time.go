package cell

import (
	"errors"
	"math"
	"strconv"
	"time"
)

// What can be wrong with a time.
var (
	// ErrNotTime means that a field holds no date and no number.
	ErrNotTime = errors.New("is not a time")
	// ErrNoDate means that a field has a time of day without a date.
	ErrNoDate = errors.New("is a time of day without a date")
	// ErrCentury means that years of two digits, as 49 and 50, lie in one or two centuries.
	ErrCentury = errors.New("has a year of two digits that may be of either century")
	// ErrMixedTimes means that some fields of a column are dates and others numbers, or that
	// some dates begin with the day and others with the month.
	ErrMixedTimes = errors.New("is written in another way than other times of the column")
)

// The orders of day and month in dates such as 01/02/2024.
const (
	DayFirst   = "dmy"
	MonthFirst = "mdy"
)

// Time is a time in both meanings that it may have. Times.Value tells which one counts.
type Time struct {
	byDay, byMonth float64
	Zone           Zone
}

// Zone is the time zone that a field states.
type Zone struct {
	Offset int32 // seconds east of UTC
	Given  bool
}

// Times reads the times of one column: dates with or without a time of day, weeks, months,
// quarters, or numbers. Read all, then Settle, then ask for the Value of each.
type Times struct {
	// NoCompactClock reads 2024013113 as a number, as earlier versions did, and not as an hour.
	NoCompactClock bool

	order string // "" if all dates have one meaning

	dates, numbers bool
	digits         int  // of all numbers, 0 if that differs
	odd            bool // some number is not a date such as 20240131
	// Of the dates with two meanings, which first and second numbers were seen.
	first, second  uint16
	years          [2]int // the first and the last
	ofDay, ofMonth bool   // a number that no month has was first, or second
	short          [2]int // the first and the last of the years of two digits
}

// Read reads a field without space around it.
func (t *Times) Read(field string) (Time, error) {
	if v, _, ok := plain(field); ok {
		return t.readNumber(field, v)
	}
	s, err := parseStamp(field)
	if err != nil {
		return Time{}, err
	}
	byDay, okDay := s.seconds(s.month, s.day)
	byMonth, okMonth := byDay, okDay
	if s.doubt {
		byMonth, okMonth = s.seconds(s.day, s.month)
		t.see(&s, okDay, okMonth)
	}
	t.dates = true
	if s.short {
		if t.short[0] == 0 {
			t.short = [2]int{s.year, s.year}
		}
		t.short = [2]int{min(t.short[0], s.year), max(t.short[1], s.year)}
	}
	switch {
	case !okDay && !okMonth:
		return Time{}, ErrNotTime
	case t.short[1]-t.short[0] > 50:
		return Time{}, ErrCentury
	case t.numbers, t.ofDay && t.ofMonth:
		return Time{}, ErrMixedTimes
	}
	return Time{byDay, byMonth, s.zone}, nil
}

func (t *Times) readNumber(field string, v float64) (Time, error) {
	if !t.numbers {
		t.digits = len(field)
	}
	t.numbers = true
	if _, ok := compact(v, len(field)); !ok || len(field) != t.digits || t.NoCompactClock && t.digits > 8 {
		t.odd = true
	}
	if t.dates {
		return Time{}, ErrMixedTimes
	}
	return Time{byDay: v, byMonth: v}, nil
}

// see takes note of a date that may begin with the day or with the month.
func (t *Times) see(s *stamp, day, month bool) {
	t.ofDay = t.ofDay || day && !month
	t.ofMonth = t.ofMonth || month && !day
	if !day || !month {
		return
	}
	if t.first == 0 {
		t.years = [2]int{s.year, s.year}
	}
	t.years = [2]int{min(t.years[0], s.year), max(t.years[1], s.year)}
	t.first |= 1 << s.day
	t.second |= 1 << s.month
}

// Settle decides what the dates mean, once all were read. They tell themselves, or else
// order, if somebody said it, or else expected, the Order of the same column in another
// file; both may be "". ErrDoubt means that nothing tells.
func (t *Times) Settle(order, expected string) error {
	const one = 1 << 1
	several := t.years[0] != t.years[1]
	switch {
	case t.ofDay:
		t.order = DayFirst
	case t.ofMonth:
		t.order = MonthFirst
	case t.first == 0:
	case order != "":
		t.order = order
	case several && t.first == one && t.second != one: // the first day of months
		t.order = DayFirst
	case several && t.second == one && t.first != one:
		t.order = MonthFirst
	case expected != "":
		t.order = expected
	default:
		return ErrDoubt
	}
	return nil
}

// Order returns DayFirst, MonthFirst, or "" if dates have one meaning in either order.
func (t *Times) Order() string { return t.order }

// Dates reports whether the times are dates, and not numbers.
func (t *Times) Dates() bool { return t.dates || t.numbers && !t.odd }

// Value returns a time in seconds since 1970, or as the number that it is unless Dates.
func (t *Times) Value(v Time) float64 {
	switch {
	case t.numbers && !t.odd:
		seconds, _ := compact(v.byDay, t.digits)
		return seconds
	case t.order == MonthFirst:
		return v.byMonth
	}
	return v.byDay
}

// Write writes a Value for messages.
func (t *Times) Write(value float64) string {
	if !t.Dates() {
		return strconv.FormatFloat(value, 'g', -1, 64)
	}
	at := time.UnixMilli(int64(math.Round(1000 * value))).UTC()
	if at.Equal(at.Truncate(24 * time.Hour)) {
		return at.Format(time.DateOnly)
	}
	return at.Format("2006-01-02 15:04:05.999")
}

// compact reads a number such as 202401, 20240131, 2024013113, 202401311345 or 20240131134530.
func compact(v float64, digits int) (seconds float64, ok bool) {
	if digits < 6 || digits > 14 || digits%2 != 0 || v != math.Trunc(v) && digits > 8 {
		return 0, false
	}
	n := int64(v)
	parts := [5]int{1: 1} // month, day, hour, minute, second
	for i := digits/2 - 3; i >= 0; i-- {
		parts[i], n = int(n%100), n/100
	}
	if parts[2] > 24 || parts[3] > 59 || parts[4] > 59 {
		return 0, false
	}
	s := stamp{year: int(n), month: parts[0], day: parts[1], clock: float64(3600*parts[2] + 60*parts[3] + parts[4])}
	if s.year < 1800 || s.year > 2200 {
		return 0, false
	}
	return s.seconds(s.month, s.day)
}

// DateOrder finds the order of day and month in a column that may also hold other fields.
type DateOrder struct{ times Times }

// See takes a field, and reports whether further ones matter. They do not once a date shows the expected order.
func (d *DateOrder) See(field, expected string) bool {
	t := &d.times
	if _, _, number := plain(field); !number {
		_, _ = t.Read(field) // a field that is not a date shows no order
	}
	return !(t.ofDay && (t.ofMonth || expected == DayFirst) || t.ofMonth && expected == MonthFirst)
}

// Settle returns the order that the dates show. If they show none or both, it returns expected, which may be "".
func (d *DateOrder) Settle(expected string) string {
	if t := &d.times; !(t.ofDay && t.ofMonth) && t.Settle(expected, "") == nil && t.order != "" {
		return t.order
	}
	return expected
}
