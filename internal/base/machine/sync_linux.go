package machine

import (
	"os"
	"syscall"
)

// syncData syncs the content of a file, but not its times.
func syncData(f *os.File) error { return syscall.Fdatasync(int(f.Fd())) }
