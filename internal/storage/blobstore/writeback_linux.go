package blobstore

import (
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// startWriteback asks the kernel to start writing a range of a file to disk, so that the next sync has little left to
// wait for.
func startWriteback(f *os.File, offset, size int64) {
	// Ignore the error: the later sync reports any disk error.
	_ = unix.SyncFileRange(int(f.Fd()), offset, size, unix.SYNC_FILE_RANGE_WRITE)
}

// maxDirty limits when the store syncs a whole file system instead of individual files. Such a sync also waits for the
// data of other programs, so it is used only while the page cache holds at most this many unwritten bytes.
const maxDirty = 128 << 20

// maySyncTogether reports whether syncing the file's whole file system would be both quick and durable. It accepts only
// ext4 and XFS, because syncfs does not guarantee durability everywhere, for example on FUSE.
func maySyncTogether(f *os.File) bool {
	var fs unix.Statfs_t
	if unix.Fstatfs(int(f.Fd()), &fs) != nil || fs.Type != unix.EXT4_SUPER_MAGIC && fs.Type != unix.XFS_SUPER_MAGIC {
		return false
	}

	// Ignore the error: if the file cannot be read, parsing fails below and the result is false.
	memory, _ := os.ReadFile("/proc/meminfo")
	var unwritten int64
	for _, name := range []string{"\nDirty:", "\nWriteback:"} {
		_, value, _ := strings.Cut(string(memory), name)
		var kib int64
		if _, err := fmt.Sscan(value, &kib); err != nil {
			return false
		}
		unwritten += kib << 10
	}
	return unwritten <= maxDirty
}

// syncTogether makes files durable with a single sync of their whole file system, and returns one error for each file.
// It reports false if that sync fails, which may be due to an unrelated file of another program.
func syncTogether(files []*os.File) (errs []error, ok bool) {
	if unix.Syncfs(int(files[0].Fd())) != nil {
		return nil, false
	}
	for _, f := range files { // Check each file separately, because before Linux 5.8 syncfs does not report failed writes.
		errs = append(errs, os.NewSyscallError("syncfs", unix.SyncFileRange(int(f.Fd()), 0, 0, unix.SYNC_FILE_RANGE_WAIT_BEFORE)))
	}
	return errs, true
}
