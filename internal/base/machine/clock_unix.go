//go:build unix

package machine

import (
	"syscall"
	"time"
)

// CPUTime returns the user and system CPU time that this process has consumed.
func CPUTime() time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		return 0
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
