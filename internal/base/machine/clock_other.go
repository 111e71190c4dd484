//go:build !unix

package machine

import "time"

// CPUTime returns the time of day, because the CPU time is not available
// here.
func CPUTime() time.Duration { return time.Duration(time.Now().UnixNano()) }
