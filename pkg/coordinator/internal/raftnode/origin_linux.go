package raftnode

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// fileIdentity returns a text that differs for a copy of a file, or "". Unlike the time of creation, the number of
// an inode is used again, and some network file systems change it.
func fileIdentity(path string) string {
	var info unix.Statx_t
	if unix.Statx(unix.AT_FDCWD, path, 0, unix.STATX_BTIME, &info) != nil || info.Mask&unix.STATX_BTIME == 0 {
		return ""
	}
	return fmt.Sprint(info.Btime.Sec, info.Btime.Nsec)
}
