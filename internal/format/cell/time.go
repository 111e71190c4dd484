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

// These errors are returned when a time cannot be parsed.
var (
	// ErrNotTime means that a field is neither a date nor a number.
	ErrNotTime = errors.New("is not a time")
	// ErrNoDate means that a field has a time of day without a date.
	ErrNoDate = errors.New("is a time of day without a date")
	// ErrCentury means that the century of a column's two-digit years is ambiguous. For example, 49 and 50 could be
	// consecutive years, or 2049 and 1950.
	ErrCentury = errors.New("has a two-digit year whose century is ambiguous")
	// ErrMixedTimes means that some fields of a column are dates and others numbers, or that
	// some dates begin with the day and others with the month.
	ErrMixedTimes = errors.New("has a different format than other times in the column")
)

// These constants specify the order of day and month in dates such as 01/02/2024.
const (
	DayFirst   = "dmy"
	MonthFirst = "mdy"
)

// Time is a parsed time that may still be ambiguous: it holds one value for day-first and one for month-first order.
// Times.Value picks the right value once the column's order is known.
type Time struct {
	// byDay and byMonth are the Unix times for day-first and month-first order. For a plain number, byDay is the number
	// and byMonth is NaN.
	byDay, byMonth float64
	Zone           Zone
}

// Zone is the time zone that is written in a field, if any.
type Zone struct {
	Offset int32 // seconds east of UTC
	Given  bool
}

// Times parses the times of one column: dates with or without a time of day, weeks, months, quarters, or numbers. Call
// Read for every field, then Settle to resolve ambiguous dates, and then Value for each parsed time.
type Times struct {
	Rules rules.Version
	// Serials allows numbers to be read as spreadsheet serial dates, such as 45322.5. Unix allows them to be read as
	// Unix times in seconds, milliseconds, microseconds or nanoseconds. Each applies only if all numbers of the column
	// are in its range.
	Serials, Unix bool
	// Part specifies what the 3 in a time such as "2024 3" counts. It is empty for months, and PartOf lists the other
	// values.
	Part string
	// NoCompactClock makes Read treat 2024013113 as a plain number, as earlier versions did, and not as a date with an
	// hour.
	NoCompactClock bool

	order string // order is DayFirst or MonthFirst. It is empty if no date depends on the order.

	dates, numbers bool
	digits         int     // digits is the length of the column's first number. Dates such as 20240131 must all have this length.
	notCompact     bool    // notCompact is true if some number is not a compact date such as 20240131.
	low, high      float64 // low and high are the smallest and the largest number in the column.
	uneven         bool    // uneven is true if some number is not round. A column of only round numbers probably holds amounts.
	// compacts is a majority vote on whether the column's numbers are compact dates such as 20240131. Each such date
	// adds 1, and any other number subtracts 1.
	compacts int
	// named records which months have occurred with a name in a language other than English or German, as in ene-24.
	// Bit m stands for month m, and bit 0 is set by any other date.
	named uint16
	// These bit sets record which values occurred in ambiguous dates such as 01/02/2024: one set for the first number,
	// and one for the second.
	first, second uint16
	years         [2]int // years holds the earliest and the latest year among the ambiguous dates.
	// needsDayFirst is true if some date is valid only with the day first, and needsMonthFirst if some date is valid
	// only with the month first.
	needsDayFirst, needsMonthFirst bool
	short                          [2]int // short holds the earliest and the latest year that was written with two digits.
}

// Read parses one field of the column. The field must have no surrounding white space.
func (t *Times) Read(field string) (Time, error) {
	if v, ok := t.number(field); ok {
		return t.readNumber(field, v)
	}
	field = withPart(field, t.Part)
	s, err := parseStamp(field, false)
	// Try other languages only if the field is not an English or German date.
	if err == ErrNotTime && t.Rules.LocalSpellings() {
		s, err = parseStamp(field, true)
	}
	if err != nil {
		return Time{}, err
	}
	// Compute the time for both orders of day and month. Settle chooses between them later.
	byDay, okDay := s.seconds(s.month, s.day)
	byMonth, okMonth := byDay, okDay
	if s.doubt {
		byMonth, okMonth = s.seconds(s.day, s.month)
		t.see(&s, okDay, okMonth)
	}
	t.dates = true
	if s.local && field[0] > '9' && s.day == 1 {
		t.named |= 1 << s.month
	} else {
		t.named |= 1
	}
	// Track the range of two-digit years, because a range of more than 50 years makes their century ambiguous.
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
	case t.numbers && !t.Counts(), t.needsDayFirst && t.needsMonthFirst:
		return Time{}, ErrMixedTimes
	}
	return Time{byDay, byMonth, s.zone}, nil
}

// number parses a field that is a plain number. Numbers that are too long for the fast path are accepted only as serial
// dates or Unix times.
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
	// Prefer a Unix time to a compact date: 1801011200 is in 2027 rather than in 1801.
	unix := len(field) == 10 && v < 19e8 && t.perDay(v, v) > 0
	if _, ok := compact(v, len(field)); !ok || len(field) != t.digits || t.NoCompactClock && t.digits > 8 || unix {
		t.notCompact, t.compacts = true, t.compacts-1
	} else {
		t.compacts++
	}
	if t.dates && !t.Counts() {
		return Time{}, ErrMixedTimes
	}
	return numberTime(v), nil
}

func numberTime(v float64) Time { return Time{byDay: v, byMonth: math.NaN()} }

// isRound reports whether a number looks like a round amount rather than a time. A number as small as a spreadsheet
// serial date is round if it is a multiple of 50. One as large as a Unix time in seconds is round if it is a multiple
// of 10,000. Larger numbers never count, because Unix times in finer units often end in zeros.
func isRound(v float64) bool {
	return v < endSerial && math.Mod(v, 50) == 0 || v < 1e11 && math.Mod(v, 1e4) == 0
}

// firstSerial and endSerial are the spreadsheet serial dates of January 1, 1970 and 2100. Smaller numbers are not read
// as serial dates, because they may be years, or days since 1960 or 1970.
const firstSerial, endSerial = 25569, 73051

// perDay returns the number of units per day for numeric times between low and high: 1 for spreadsheet serial dates,
// 86400 for Unix seconds, and so on. It returns 0 if the range fits neither serial dates nor Unix times from 1973 to
// 2099.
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
func (t *Times) Counts() bool { return t.notCompact && t.compacts <= 0 && t.perDay(t.low, t.high) > 0 }

// IsUnix reports whether the column's numbers are read as Unix times.
func (t *Times) IsUnix() bool { return t.Counts() && t.low >= endSerial }

// MayBeCodes reports whether the column's dates could be codes such as PRO-12 and PRO-31. That is the case if they all
// begin with the same month's name in some foreign language.
func (t *Times) MayBeCodes() bool { return t.named&1 == 0 && bits.OnesCount16(t.named) == 1 }

// see records evidence about the order of day and month from a date such as 01/02/2024. The first flag is true if the
// date is valid with the day first. The second is true if it is valid with the month first.
func (t *Times) see(s *stamp, day, month bool) {
	t.needsDayFirst = t.needsDayFirst || day && !month
	t.needsMonthFirst = t.needsMonthFirst || month && !day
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

// Settle decides whether the column's dates begin with the day or the month. Call it after all fields have been read.
// Evidence in the dates themselves has priority. Next comes the first argument, which is the user's setting. The last
// resort is the second argument, which is the order that the same column has in another file. Both arguments may be "".
// Settle returns ErrDoubt if the order remains ambiguous.
func (t *Times) Settle(order, expected string) error {
	const one = 1 << 1
	several := t.years[0] != t.years[1]
	switch {
	case t.needsDayFirst:
		t.order = DayFirst
	case t.needsMonthFirst:
		t.order = MonthFirst
	case t.first == 0:
	case order != "":
		t.order = order
	// If the day or the month is always 1, and the dates span several years, assume that they are the first days of
	// months.
	case several && t.first == one && t.second != one:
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

// Order returns DayFirst or MonthFirst. It returns "" if no date of the column depends on the order.
func (t *Times) Order() string { return t.order }

// Dates reports whether the column's times are read as dates, and not as plain numbers.
func (t *Times) Dates() bool { return t.dates || t.numbers && !t.notCompact || t.Counts() }

// Value returns a parsed time in Unix seconds. If the column holds plain numbers and not dates, it returns the number
// itself.
func (t *Times) Value(v Time) float64 {
	switch number := math.IsNaN(v.byMonth); {
	case !number && t.order == MonthFirst:
		return v.byMonth
	case !number:
	case !t.notCompact:
		seconds, _ := compact(v.byDay, t.digits)
		return seconds
	case t.IsUnix():
		return v.byDay / (t.perDay(t.low, t.high) / 86400)
	case t.Counts():
		return math.Round((v.byDay - firstSerial) * 86400)
	}
	return v.byDay
}

// Write formats a result of Value for use in a message.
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

// compact parses a date that is written as one number, such as 202401, 20240131, 2024013113, 202401311345 or
// 20240131134530. It returns the date in Unix seconds.
func compact(v float64, digits int) (seconds float64, ok bool) {
	if digits < 6 || digits > 14 || digits%2 != 0 || v != math.Trunc(v) && digits > 8 {
		return 0, false
	}
	n := int64(v)
	parts := [5]int{1: 1} // The parts are the month, day, hour, minute and second. The day defaults to 1.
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
