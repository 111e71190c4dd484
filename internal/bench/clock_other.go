//go:build !unix

package bench

import "time"

// cpuTime returns the time of day, because the CPU time is not available
// here.
func cpuTime() time.Duration { return time.Duration(time.Now().UnixNano()) }
