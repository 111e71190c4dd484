//go:build !linux

package machine

import "time"

// ThreadTime returns the time of day, because the CPU time of a thread is not available here.
func ThreadTime() time.Duration { return time.Duration(time.Now().UnixNano()) }
