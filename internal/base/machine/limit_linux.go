package machine

import (
	"math"

	"golang.org/x/sys/unix"
)

// addressSpace returns the limit that ulimit -v sets, or 0 if there is none.
func addressSpace() int64 {
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_AS, &limit); err != nil || limit.Cur > math.MaxInt64 {
		return 0
	}
	return int64(limit.Cur)
}
