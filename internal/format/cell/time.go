package cell

import (
	"errors"
	"math"
	"math/bits"
	"strconv"
	"strings"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/rules"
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
	byDay, byMonth float64 // byMonth is NaN for a number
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
	Rules rules.Version
	// Serials reads numbers as the serial dates of spreadsheets, such as 45322.5, and Unix as seconds, or
	// milli-, micro- or nanoseconds, since 1970; but only if all numbers of the column can be.
	Serials, Unix bool
	// Part says what the 3 of "2024 3" counts, unless that is months: see PartOf.
	Part string
	// NoCompactClock reads 2024013113 as a number, as earlier versions did, and not as an hour.
	NoCompactClock bool

	order string // "" if all dates have one meaning

	dates, numbers bool
	digits         int     // of all numbers, 0 if that differs
	odd            bool    // some number is not a date such as 20240131
	low, high      float64 // of the numbers
	uneven         bool    // some number is not round, as amounts often are
	compacts       int     // how many more of them are such dates than are not
	named          uint16  // a bit for each month that a field like ene-24 has named, and bit 0 for other dates
	// Of the dates with two meanings, which first and second numbers were seen.
	first, second  uint16
	years          [2]int // the first and the last
	ofDay, ofMonth bool   // a number that no month has was first, or second
	short          [2]int // the first and the last of the years of two digits
}

// Read reads a field without space around it.
func (t *Times) Read(field string) (Time, error) {
	if v, ok := t.number(field); ok {
		return t.readNumber(field, v)
	}
	field = withPart(field, t.Part)
	s, err := parseStamp(field, false)
	if err == ErrNotTime && t.Rules.LocalSpellings() {
		s, err = parseStamp(field, true)
	}
	if err != nil {
		return Time{}, err
	}
	byDay, okDay := s.seconds(s.month, s.day)
	byMonth, okMonth := byDay, okDay
	if s.doubt {
		byMonth, okMonth = s.seconds(s.day, s.month)
		t.see(&s, okDay, okMonth)
	}
	if t.dates = true; s.local && field[0] > '9' && s.day == 1 {
		t.named |= 1 << s.month
	} else {
		t.named |= 1
	}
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
	case t.numbers && !t.Counts(), t.ofDay && t.ofMonth:
		return Time{}, ErrMixedTimes
	}
	return Time{byDay, byMonth, s.zone}, nil
}

// number returns the value of a field that is a number. Only serial dates and Unix times may be long.
func (t *Times) number(field string) (float64, bool) {
	if v, _, ok := plain(field); ok || !t.Serials && !t.Unix || field == "" || field[0]-'1' > 8 || strings.ContainsAny(field, "-/: ") {
		return v, ok
	}
	if t.Rules.LocalSpellings() {
		field = strings.Replace(field, ",", ".", 1)
	}
	v, err := strconv.ParseFloat(field, 64)
	return v, err == nil && t.perDay(v, v) > 0
}

func (t *Times) readNumber(field string, v float64) (Time, error) {
	if !t.numbers {
		t.digits, t.low, t.high = len(field), v, v
	}
	t.numbers, t.low, t.high = true, min(t.low, v), max(t.high, v)
	t.uneven = t.uneven || !isRound(v)
	unix := len(field) == 10 && v < 19e8 && t.perDay(v, v) > 0 // 1801011200 is in 2027 rather than 1801
	if _, ok := compact(v, len(field)); !ok || len(field) != t.digits || t.NoCompactClock && t.digits > 8 || unix {
		t.odd, t.compacts = true, t.compacts-1
	} else {
		t.compacts++
	}
	if t.dates && !t.Counts() {
		return Time{}, ErrMixedTimes
	}
	return numberTime(v), nil
}

func numberTime(v float64) Time { return Time{byDay: v, byMonth: math.NaN()} }

// isRound reports whether a number of the size of a serial date is a multiple of 50, or one of the size of
// Unix seconds a multiple of 10,000. Finer Unix times are often round.
func isRound(v float64) bool {
	return v < endSerial && math.Mod(v, 50) == 0 || v < 1e11 && math.Mod(v, 1e4) == 0
}

// The serial dates of 1970 and 2100. Smaller numbers may be years, or days since 1960 or 1970.
const firstSerial, endSerial = 25569, 73051

// perDay returns by how much numbers from low to high grow in a day, or 0 if they are neither serial
// dates nor the Unix times of 1973 to 2099.
func (t *Times) perDay(low, high float64) float64 {
	if t.Serials && firstSerial <= low && high < endSerial {
		return 1
	}
	for scale := 1.0; scale <= 1e9 && t.Unix && t.Rules.LocalSpellings(); scale *= 1000 {
		if 1e8*scale <= low && high < (endSerial-firstSerial)*86400*scale {
			return 86400 * scale
		}
	}
	return 0
}

// Counts reports whether the column has numbers that are read as serial dates or Unix times.
func (t *Times) Counts() bool { return t.odd && t.compacts <= 0 && t.perDay(t.low, t.high) > 0 }

// IsUnix reports whether they are Unix times.
func (t *Times) IsUnix() bool { return t.Counts() && t.low >= endSerial }

// MayBeCodes reports whether all dates are like PRO-12 and PRO-31, with one word that is a month in some language.
func (t *Times) MayBeCodes() bool { return t.named&1 == 0 && bits.OnesCount16(t.named) == 1 }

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
func (t *Times) Dates() bool { return t.dates || t.numbers && !t.odd || t.Counts() }

// Value returns a time in seconds since 1970, or as the number that it is unless Dates.
func (t *Times) Value(v Time) float64 {
	switch number := math.IsNaN(v.byMonth); {
	case !number && t.order == MonthFirst:
		return v.byMonth
	case !number:
	case !t.odd:
		seconds, _ := compact(v.byDay, t.digits)
		return seconds
	case t.IsUnix():
		return v.byDay / (t.perDay(t.low, t.high) / 86400)
	case t.Counts():
		return math.Round((v.byDay - firstSerial) * 86400)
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
