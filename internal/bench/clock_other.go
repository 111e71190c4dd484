//go:build !windows

package bench

import "time"

// preciseNow returns the time to a microsecond.
func preciseNow() time.Time { return time.Now() }
