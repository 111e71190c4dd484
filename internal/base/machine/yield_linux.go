package machine

import "golang.org/x/sys/unix"

// Yield lets another thread that waits for this CPU run. It returns at once if there is none.
func Yield() { unix.RawSyscallNoError(unix.SYS_SCHED_YIELD, 0, 0, 0) }
