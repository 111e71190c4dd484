// Package cachebudget keeps several caches within one limit, and off the last bytes of their disk.
//
// Each cache lists its files with a Class. Before a cache grows, MakeRoom evicts class by class, and within
// a class the least recently used files, until a tenth of the limit is unused again. Listing the files costs
// one stat each, so MakeRoom does it only when the room that it found last has been used up.
package cachebudget

import (
	"cmp"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
)

// DefaultLimit is the limit on a large disk, in bytes.
const DefaultLimit = 100 << 30

// maxReserve bounds the twentieth of a disk that stays free.
const maxReserve = 256 << 20

// Class says when a file may be evicted.
type Class int

const (
	// Spare files can be fetched or computed again, and go when the caches exceed the limit.
	Spare Class = iota
	// Active files are spare, but belong to running work. They go only when the disk is full.
	Active
	// Unique files hold work that would have to be repeated. They go if they exceed the limit by
	// themselves, or if running work needs their room on a full disk.
	Unique
	// Pinned files are never evicted.
	Pinned
)

// File is a file of a cache.
type File struct {
	Size  int64
	Used  time.Time
	Class Class
	// OtherDisk means that the file is not on the disk of Budget.Dir.
	OtherDisk bool
	// Evict removes the file, unless it has come into use, and reports whether it is gone.
	Evict func() bool
}

// Budget is the limit of some caches. Its methods may be called from any goroutine.
type Budget struct {
	// Dir is a directory on the disk of the caches.
	Dir string
	// Limit is in bytes. 0 means DefaultLimit or half of the disk space that the caches could use,
	// whichever is less, but at least MinLimit.
	Limit, MinLimit int64
	// Files lists the files of all caches.
	Files  func() []File
	Faults machine.Faults

	mu     sync.Mutex // guards credit, and orders evictions
	credit int64      // bytes that may be added before the files are listed again
}

// MakeRoom evicts files so that size more bytes fit, as far as their classes allow. It must not be called
// with a lock that Files or Evict need.
func (b *Budget) MakeRoom(size int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.credit -= size; b.credit < 0 || b.room() < size {
		b.evictLocked(size)
	}
}

// Trim evicts what exceeds the limit now.
func (b *Budget) Trim() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.evictLocked(0)
}

// Usage returns the bytes of all files, and the limit that applies to them now.
func (b *Budget) Usage() (used, limit int64) {
	used, local := sizes(b.Files())
	all, onDisk := b.limits(local)
	return used, min(all, onDisk+used-local)
}

// room returns the bytes that may still be written to the disk.
func (b *Budget) room() int64 {
	free, total := b.Faults.DiskSpace(b.Dir)
	if total == 0 {
		return math.MaxInt64 / 2
	}
	return free - min(total/20, maxReserve)
}

// limits returns the limit of all files, and that of those on the disk, which take local bytes.
func (b *Budget) limits(local int64) (all, onDisk int64) {
	if b.Limit > 0 {
		return b.Limit, b.Limit
	}
	all = max(DefaultLimit, b.MinLimit)
	if free, total := b.Faults.DiskSpace(b.Dir); total > 0 {
		return all, min(all, max((free+local)/2, b.MinLimit))
	}
	return all, all
}

func (b *Budget) evictLocked(need int64) {
	files := b.Files()
	slices.SortStableFunc(files, func(x, y File) int { return cmp.Or(cmp.Compare(x.Class, y.Class), x.Used.Compare(y.Used)) })
	used, local := sizes(files)
	unique, _ := sizes(slices.DeleteFunc(slices.Clone(files), func(f File) bool { return f.Class != Unique }))
	evictable, _ := sizes(slices.DeleteFunc(slices.Clone(files), func(f File) bool { return f.Class == Pinned || f.OtherDisk }))
	all, onDisk := b.limits(local)
	short := need - b.room()
	helps := need > 0 && short <= evictable
	margin := int64(0)
	if used+need > all || local+need > onDisk {
		margin = onDisk / 10
	}
	for _, f := range files {
		full := short > 0 && !f.OtherDisk
		var goes bool
		switch f.Class {
		case Spare:
			goes = full || used+need+margin > all || !f.OtherDisk && local+need+margin > onDisk
		case Active:
			goes = full && helps
		case Unique:
			goes = full && helps || unique > onDisk
		}
		if !goes || !f.Evict() {
			continue
		}
		if used -= f.Size; !f.OtherDisk {
			local, short = local-f.Size, short-f.Size
		}
		if f.Class == Unique {
			unique -= f.Size
		}
	}
	b.credit = max(min(all-used, onDisk-local)-need, margin)
}

// sizes returns the bytes of some files, and of those among them that are not on another disk.
func sizes(files []File) (all, local int64) {
	for _, f := range files {
		if all += f.Size; !f.OtherDisk {
			local += f.Size
		}
	}
	return all, local
}
