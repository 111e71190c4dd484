package machine

import (
	"os"
	"syscall"
)

// syncData flushes the content of a file to disk, but not its timestamps.
func syncData(f *os.File) error { return syscall.Fdatasync(int(f.Fd())) }
