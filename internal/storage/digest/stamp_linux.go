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
	return fmt.Sprint(s.Dev, s.Ino), time.Unix(s.Ctim.Unix())
}

const zfsMagic = 0x2fc12fc1

// keepsChangeTimes reports whether the file system is known to give a file a new change time with every write.
//
// Overlayfs is left out on purpose. A memory map refers to the file in the underlying layer, so [isOpenForWriting] does not
// see it once its descriptor is closed. That layer may also be a file system that is not listed here, such as tmpfs.
func keepsChangeTimes(f *os.File) bool {
	var system unix.Statfs_t
	if unix.Fstatfs(int(f.Fd()), &system) != nil {
		return false
	}

	switch uint32(system.Type) {
	case unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.BTRFS_SUPER_MAGIC, unix.F2FS_SUPER_MAGIC, zfsMagic:
		return true
	}
	return false
}

// isOpenForWriting reports whether any process has the file open or memory-mapped for writing. It finds out by
// requesting a read lease, which the kernel refuses in that case. Only the file's owner and root may request a lease,
// so known is false for other users.
func isOpenForWriting(f *os.File) (open, known bool) {
	_, err := unix.FcntlInt(f.Fd(), unix.F_SETLEASE, unix.F_RDLCK)
	if err == nil {
		// Ignore the error: closing the file also releases the lease.
		_, _ = unix.FcntlInt(f.Fd(), unix.F_SETLEASE, unix.F_UNLCK)
	}
	return err == unix.EAGAIN, err == nil || err == unix.EAGAIN
}
