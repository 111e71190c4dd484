package bench

import (
	"time"

	"golang.org/x/sys/windows"
)

// preciseNow returns the current time with microsecond precision. On Windows, time.Now may stand still for 16 ms, which
// is longer than a small all-reduce.
func preciseNow() time.Time {
	var now windows.Filetime
	windows.GetSystemTimePreciseAsFileTime(&now)
	return time.Unix(0, now.Nanoseconds())
}
