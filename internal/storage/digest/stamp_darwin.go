package digest

import (
	"fmt"
	"io/fs"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// identify returns the device and inode of a file, and its change time.
func identify(info fs.FileInfo) (id string, changed time.Time) {
	s := info.Sys().(*syscall.Stat_t)
	return fmt.Sprint(s.Dev, s.Ino), time.Unix(s.Ctimespec.Unix())
}

// keepsChangeTimes reports whether the file system is known to give a file a new change time with every write.
func keepsChangeTimes(f *os.File) bool {
	var system unix.Statfs_t
	return unix.Fstatfs(int(f.Fd()), &system) == nil && unix.ByteSliceToString(system.Fstypename[:]) == "apfs"
}

func isOpenForWriting(*os.File) (open, known bool) { return false, false }
