package cell

import (
	"errors"
	"math"
	"regexp"
	"strings"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/rules"
)

// These errors are returned when a date cannot be parsed.
var (
	// ErrNotDate means that a field is not a date. The user must correct the field.
	ErrNotDate = errors.New("is not a date")
	// ErrDateOrder means that a date could begin with either the day or the month. The user must specify the order.
	ErrDateOrder = errors.New("is ambiguous, because it may begin with the day or the month")
	// ErrOtherOrder means that a date contradicts the known order of day and month. The user must rewrite the date.
	ErrOtherOrder = errors.New("has day and month in a different order than the training set")
)

// Dates returns a parser for a column that is known to hold dates. It reads numbers as spreadsheet serial dates or Unix
// times where possible.
func Dates(v rules.Version) Times { return Times{Rules: v, Serials: true, Unix: true} }

// These patterns match the names of columns whose numbers are probably dates. sumName matches the exceptions: names
// that look like a date's but denote a total.
var (
	serialName = regexp.MustCompile(`(?i:^(day|week|month)$|(^|[^a-z])(date|datum|fecha)($|[^a-z]))|[a-z]Date`)
	// A name such as sales_to_date is a total, whereas a bare to_date is the end of a period.
	sumName  = regexp.MustCompile(`(?i:[^a-z]to[_ .-]?date)|[a-z]ToDate`)
	unixName = regexp.MustCompile(`(?i)stamp|epoch|unix|(^|_)(ts|at)$`)
)

// Named returns a time parser for a column. It reads numbers as serial dates or Unix times only if the column's name
// suggests dates.
func Named(v rules.Version, name string) Times {
	dates := v.LocalSpellings() && serialName.MatchString(name) && !sumName.MatchString(name)
	return Times{Rules: v, Serials: dates, Unix: dates || unixName.MatchString(name)}
}

// Date parses one date and returns it in Unix seconds. The order of day and month is "dmy", "mdy", or "" if it is
// unknown.
func (t Times) Date(field, order string) (float64, error) {
	seconds, _, err := t.ZonedDate(field, order)
	return seconds, err
}

// ZonedDate is like Date, but also returns the time zone that is written in the field.
func (t Times) ZonedDate(field, order string) (float64, Zone, error) {
	v, err := t.Read(field)
	switch {
	case err != nil || !t.Dates():
		return 0, Zone{}, ErrNotDate
	case t.Settle(order, "") != nil:
		return 0, Zone{}, ErrDateOrder
	case order != "" && t.Order() != "" && t.Order() != order:
		return 0, Zone{}, ErrOtherOrder
	}
	return t.Value(v), v.Zone, nil
}

// FormatDate formats Unix seconds as an ISO date. It adds the time of day unless that is midnight.
func FormatDate(seconds float64) string {
	return strings.TrimSuffix(time.Unix(int64(math.Floor(seconds)), 0).UTC().Format(time.DateTime), " 00:00:00")
}

// DateOrder detects whether the dates of a column begin with the day or the month. The column may also hold values that
// are not dates.
type DateOrder struct{ times Times }

// See examines one field, and reports whether more fields are needed. No more are needed once a date has confirmed the
// expected order, or once both orders have occurred.
func (d *DateOrder) See(field, expected string) bool {
	t := &d.times
	if _, _, number := plain(field); !number {
		_, _ = t.Read(field) // Ignore the error: a field that is not a date is no evidence for either order.
	}
	return !(t.needsDayFirst && (t.needsMonthFirst || expected == DayFirst) || t.needsMonthFirst && expected == MonthFirst)
}

// Settle returns the order of day and month that the column's dates imply. If they imply neither order or both, it
// returns the expected order, which may be "".
func (d *DateOrder) Settle(expected string) string {
	if t := &d.times; !(t.needsDayFirst && t.needsMonthFirst) && t.Settle(expected, "") == nil && t.order != "" {
		return t.order
	}
	return expected
}
