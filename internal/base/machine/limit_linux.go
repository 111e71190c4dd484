package machine

import (
	"math"

	"golang.org/x/sys/unix"
)

// systemLimit returns the number of bytes that the address space limit (ulimit -v) leaves for data, or 0 if there is no
// limit.
func systemLimit() int64 {
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_AS, &limit); err != nil || limit.Cur > math.MaxInt64 {
		return 0
	}
	return usableSpace("/", int64(limit.Cur), goMemory("total"))
}
