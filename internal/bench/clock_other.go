//go:build !windows

package bench

import "time"

// preciseNow returns the current time with microsecond precision.
func preciseNow() time.Time { return time.Now() }
