package cell

import (
	"regexp"
	"strconv"
	"strings"
)

// pandasDuration matches a timedelta as pandas writes it: "3 days", "0 days 00:51:02.5", "-1 days +23:59:59". It also
// matches the singular "1 day", which people write.
var pandasDuration = regexp.MustCompile(`^(-?\d{1,9}) days?(?: \+?(\d\d):([0-5]\d):([0-5]\d)(?:\.(\d{1,9}))?)?$`)

// IsDuration reports whether Numbers reads a field as a duration, in seconds.
func IsDuration(field string) bool {
	_, ok := duration(field)
	return ok
}

// duration parses a pandas timedelta into seconds. The result is rounded exactly as if the seconds had been written as
// a decimal number.
func duration(field string) (seconds float64, ok bool) {
	if !strings.Contains(field, " day") {
		return 0, false
	}
	m := pandasDuration.FindStringSubmatch(field)
	if m == nil {
		return 0, false
	}
	var whole int64
	for i, unit := range []int64{86400, 3600, 60, 1} {
		n, _ := strconv.ParseInt(m[i+1], 10, 64) // Ignore the error: a part that is absent counts as 0.
		whole += n * unit
	}
	nanos, _ := strconv.ParseInt((m[5] + "000000000")[:9], 10, 64)
	sign := ""
	if whole < 0 { // The fraction is positive even in a negative duration, so it reduces the magnitude.
		sign, whole = "-", -whole
		if nanos > 0 {
			whole, nanos = whole-1, 1e9-nanos
		}
	}
	seconds, err := strconv.ParseFloat(sign+strconv.FormatInt(whole, 10)+"."+strconv.FormatInt(1e9+nanos, 10)[1:], 64)
	return seconds, err == nil
}
