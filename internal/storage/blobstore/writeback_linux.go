package blobstore

import (
	"cmp"
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// startWriteback lets the disk begin to write a range of a file, so that the next sync has little left to wait for.
func startWriteback(f *os.File, offset, size int64) {
	_ = unix.SyncFileRange(int(f.Fd()), offset, size, unix.SYNC_FILE_RANGE_WRITE) // the sync reports errors of the disk
}

// maxDirty bounds the unwritten bytes of the machine for syncTogether, which waits for those of other programs too.
const maxDirty = 1 << 30

// maySyncTogether reports whether syncTogether is quick now, and durable on the file system of f. With FUSE it is not.
func maySyncTogether(f *os.File) bool {
	var fs unix.Statfs_t
	if unix.Fstatfs(int(f.Fd()), &fs) != nil || fs.Type != unix.EXT4_SUPER_MAGIC && fs.Type != unix.XFS_SUPER_MAGIC {
		return false
	}

	memory, _ := os.ReadFile("/proc/meminfo") // otherwise Sscan fails
	_, dirty, _ := strings.Cut(string(memory), "\nDirty:")
	var kib int64
	_, err := fmt.Sscan(dirty, &kib)
	return err == nil && kib<<10 <= maxDirty
}

// syncTogether syncs the whole file system of some files.
func syncTogether(files []*os.File) error {
	err := unix.Syncfs(int(files[0].Fd()))
	for _, f := range files { // before Linux 5.8, syncfs does not report failed writes
		err = cmp.Or(err, unix.SyncFileRange(int(f.Fd()), 0, 0, unix.SYNC_FILE_RANGE_WAIT_BEFORE))
	}
	return os.NewSyscallError("syncfs", err)
}
