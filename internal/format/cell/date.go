package cell

import (
	"errors"
	"math"
	"strconv"
	"strings"
	"time"
)

// What can be wrong with a date.
var (
	// ErrNotDate means that a field is not a date. Correct it.
	ErrNotDate = errors.New("is not a date")
	// ErrDateOrder means that day and month may be exchanged. Give their order.
	ErrDateOrder = errors.New("may begin with the day or the month")
	// ErrOtherOrder means that a date contradicts the order of day and month. Rewrite it.
	ErrOtherOrder = errors.New("has day and month in another order than the training set")
)

// ParseDate returns a date in seconds since 1970, UTC. order is "dmy", "mdy" or "" if it is unknown.
func ParseDate(field, order string) (float64, error) {
	var t Times
	v, err := t.Read(FromSerial(field))
	switch {
	case err != nil || !t.Dates():
		return 0, ErrNotDate
	case t.Settle(order, "") != nil:
		return 0, ErrDateOrder
	case order != "" && t.Order() != "" && t.Order() != order:
		return 0, ErrOtherOrder
	}
	return t.Value(v), nil
}

// FromSerial returns the ISO date of a spreadsheet's serial number, such as 45322.5, and any other
// field unchanged. Only 1970 to 2099 count: smaller numbers may be years, or days since 1960 or 1970.
func FromSerial(field string) string {
	const first, end = 25569, 73051
	if len(field) < 5 || len(field) > 5 && field[5] != '.' {
		return field
	}
	if days, err := strconv.ParseFloat(field, 64); err == nil && first <= days && days < end {
		return FormatDate(math.Round((days - first) * 86400))
	}
	return field
}

// FormatDate writes seconds since 1970 as an ISO date, with the time unless it is midnight.
func FormatDate(seconds float64) string {
	return strings.TrimSuffix(time.Unix(int64(math.Floor(seconds)), 0).UTC().Format(time.DateTime), " 00:00:00")
}
