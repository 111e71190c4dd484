package machine

import "golang.org/x/sys/unix"

// systemLimit returns the bytes of physical memory, or 0 if unknown.
func systemLimit() int64 {
	bytes, err := unix.SysctlUint64("hw.memsize")
	if err != nil {
		return 0
	}
	return int64(bytes)
}
