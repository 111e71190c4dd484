package blobstore

import (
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
const maxDirty = 128 << 20

// maySyncTogether reports whether syncTogether is quick now, and durable on the file system of f. With FUSE it is not.
func maySyncTogether(f *os.File) bool {
	var fs unix.Statfs_t
	if unix.Fstatfs(int(f.Fd()), &fs) != nil || fs.Type != unix.EXT4_SUPER_MAGIC && fs.Type != unix.XFS_SUPER_MAGIC {
		return false
	}

	memory, _ := os.ReadFile("/proc/meminfo") // otherwise Sscan fails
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

// syncTogether syncs the whole file system of some files, and returns the error of each. It reports false
// if that fails, which any file of any program can cause.
func syncTogether(files []*os.File) (errs []error, ok bool) {
	if unix.Syncfs(int(files[0].Fd())) != nil {
		return nil, false
	}
	for _, f := range files { // before Linux 5.8, syncfs does not report failed writes
		errs = append(errs, os.NewSyscallError("syncfs", unix.SyncFileRange(int(f.Fd()), 0, 0, unix.SYNC_FILE_RANGE_WAIT_BEFORE)))
	}
	return errs, true
}
