package raftnode

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// fileIdentity returns a string that distinguishes a file from any copy of it, or "" if that is not possible. It uses
// the file's creation time. The inode number is unsuitable, because inode numbers are reused, and some network file
// systems change them.
func fileIdentity(path string) string {
	var info unix.Statx_t
	if unix.Statx(unix.AT_FDCWD, path, 0, unix.STATX_BTIME, &info) != nil || info.Mask&unix.STATX_BTIME == 0 {
		return ""
	}
	return fmt.Sprint(info.Btime.Sec, info.Btime.Nsec)
}
