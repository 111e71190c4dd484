package digest

import (
	"fmt"
	"io/fs"
	"os"
	"time"
)

// A write soon after an earlier one may leave a file's timestamps unchanged. These constants are the times since the
// last change after which the next write is certain to update them.
const (
	// tick is how long after a file's last change its timestamps can be trusted, if nobody has the file open for
	// writing. The clocks of the supported file systems advance at least every 10 ms.
	tick = 50 * time.Millisecond
	// writeback is how long after a file's last change its timestamps can be trusted, if the file may be memory-mapped
	// for writing. Only the first write to a clean page updates the timestamps, so the kernel must have written all
	// pages back.
	writeback = 5 * time.Minute
)

// rulesRevision is part of the file metadata under which digests are cached (the stamp). Raise it when isTrusted
// becomes stricter, so that the digests that earlier releases have cached no longer match.
const rulesRevision = 2

// stamp is the file metadata that identify one version of a file, or of several files that are hashed together.
type stamp struct {
	// paths holds the path of each file. It distinguishes files on FUSE file systems that give different files the same
	// inode number. Only the in-memory cache uses it, because the persistent index covers only file systems with unique
	// inode numbers.
	paths string

	files   string // files holds the device and inode number of each file.
	version string // version holds the size and timestamps of each file.
	size    int64
}

// add extends the stamp with the metadata of one more file.
func (s *stamp) add(path string, info fs.FileInfo) {
	id, changed := identify(info)
	if id == "" {
		id = path
	}

	s.paths += path + "\x00"
	s.files += id + "\x00"
	s.version += fmt.Sprintln(rulesRevision, info.Size(), info.ModTime().UnixNano(), changed.UnixNano())
	s.size += info.Size()
}

// stampOf returns the metadata that identify the current version of the open files. It returns the zero value if any of
// them is not a regular file.
func stampOf(files []*os.File) (s stamp) {
	for _, f := range files {
		info, err := f.Stat()
		if err != nil || !info.Mode().IsRegular() {
			return stamp{}
		}
		s.add(f.Name(), info)
	}
	return s
}

// areTrusted reports whether [isTrusted] holds for all of the files.
func areTrusted(files []*os.File, now time.Time) bool {
	for _, f := range files {
		if !isTrusted(f, now) {
			return false
		}
	}
	return true
}

// isTrusted reports whether the file's metadata can be trusted to reveal changes: every write after the given time must
// be certain to alter them.
func isTrusted(f *os.File, now time.Time) bool {
	info, err := f.Stat()
	if err != nil {
		return false
	}

	// A change time in whole seconds suggests that the file system rounds its times.
	_, changed := identify(info)
	if changed.Nanosecond() == 0 || !keepsChangeTimes(f) {
		return false
	}

	age := now.Sub(changed)
	open, known := isOpenForWriting(f)
	if known {
		return !open && age > tick
	}
	return age > writeback
}

// SameFile is [os.SameFile], but it also compares the size and the modification time, because some FUSE file systems
// give different files the same inode number. A file that was written between the two calls of Stat therefore counts as
// another file. The result is false if a or b is nil.
func SameFile(a, b fs.FileInfo) bool {
	return os.SameFile(a, b) && a.Size() == b.Size() && a.ModTime().Equal(b.ModTime())
}
