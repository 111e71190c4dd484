//go:build !unix

package machine

import "time"

// CPUTime returns the wall-clock time, because this system does not provide the CPU time of a process.
func CPUTime() time.Duration { return time.Duration(time.Now().UnixNano()) }
