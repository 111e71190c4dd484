//go:build unix

package machine

import (
	"syscall"
	"time"
)

// CPUTime returns how long this process has run on a processor. Time in which
// others use the processor does not count.
func CPUTime() time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		return 0
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
