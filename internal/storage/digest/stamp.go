package digest

import (
	"fmt"
	"io/fs"
	"os"
	"time"
)

// How old a file must be for its next write to change its times.
const (
	tick       = 50 * time.Millisecond // on the known file systems, whose clocks step at least every 10 ms
	coarseTick = 2 * time.Second       // on any file system
	writeback  = 5 * time.Minute       // if it may be mapped for writing: only the first write to a clean page sets the times
)

// trust is how long an equal stamp means equal content.
type trust int

const (
	never       trust = iota
	inOperation       // the times change with every ordinary write, but a program may set them back
	always
)

// stamp tells the versions of a file apart, or those of several files that are hashed as one.
type stamp struct {
	files, version string
	size           int64
}

// add appends a file.
func (s *stamp) add(path string, info fs.FileInfo) {
	id, changed := identify(info)
	if id == "" {
		id = path
	}

	s.files += id + "\x00"
	s.version += fmt.Sprintln(info.Size(), info.ModTime().UnixNano(), changed.UnixNano())
	s.size += info.Size()
}

// stampOf returns the stamp of some files, or zero if one is not a regular file.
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

// trustOf returns the least trust in the stamps that some files have at the time now.
func trustOf(files []*os.File, now time.Time) trust {
	least := always
	for _, f := range files {
		least = min(least, trustOfFile(f, now))
	}
	return least
}

func trustOfFile(f *os.File, now time.Time) trust {
	info, err := f.Stat()
	if err != nil {
		return never
	}
	_, changed := identify(info)
	age := now.Sub(changed)

	if changed.Nanosecond() != 0 && keepsChangeTimes(f) {
		written, known := isOpenForWriting(f)
		if written {
			return never
		}
		if known && age > tick || age > writeback {
			return always
		}
	}

	if age > coarseTick {
		return inOperation
	}
	return never
}
