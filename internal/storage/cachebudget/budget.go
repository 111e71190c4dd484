// Package cachebudget enforces one size limit across several caches, and keeps them from filling their disk.
//
// Each cache lists its files, and assigns each a [Class] that determines its eviction priority. Before a cache grows,
// it calls [Budget.MakeRoom]. If the limit would be exceeded, MakeRoom evicts files until a tenth of the limit is
// unused again. It evicts class by class, and within a class the least recently used files first.
//
// Listing the files costs one stat call each. MakeRoom therefore lists them again only when the free capacity that it
// found last time has been used up.
package cachebudget

import (
	"cmp"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
)

// DefaultLimit is the default size limit in bytes, which applies if the disk is large enough.
const DefaultLimit = 100 << 30

// maxReserve caps the disk space that the caches leave free. They leave 5% of the disk or maxReserve bytes, whichever
// is less.
const maxReserve = 256 << 20

// Class determines under which conditions a cached file may be evicted.
type Class int

const (
	// Spare marks files that can be fetched or computed again. They are evicted when the caches exceed their limit or
	// the disk is full.
	Spare Class = iota
	// Active marks files that can be fetched or computed again, but that running work uses. They are evicted only when
	// the disk is full.
	Active
	// Unique files hold results that exist nowhere else, so losing them means repeating work. They are evicted only if
	// they alone exceed the limit, or if running work needs their space on a full disk.
	Unique
	// Pinned files are never evicted.
	Pinned
)

// File describes one cached file and how to evict it.
type File struct {
	Size  int64
	Used  time.Time
	Class Class
	// OtherDisk is true if the file is on a different disk than Budget.Dir, the directory whose free space the budget
	// watches.
	OtherDisk bool
	// Evict deletes the file, unless it has been used since it was listed. It reports whether the file is gone.
	Evict func() bool
}

// Budget is a size limit that several caches share. Its methods may be called from any goroutine.
type Budget struct {
	// Dir is any directory on the disk that holds the caches.
	Dir string
	// Limit is the maximum total size in bytes. If it is 0, the limit is DefaultLimit or half of the disk space
	// available to the caches, whichever is less. That automatic limit is never below MinLimit.
	Limit, MinLimit int64
	// Files lists the files of all caches.
	Files  func() []File
	Faults machine.Faults

	mu     sync.Mutex // mu guards credit and serializes evictions.
	credit int64      // credit is the number of bytes that may be added before the files must be listed again.
}

// MakeRoom evicts files, as far as their classes allow, so that size more bytes fit. The caller must not hold any lock
// that Budget.Files or File.Evict acquires.
func (b *Budget) MakeRoom(size int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.credit -= size
	if b.credit < 0 || b.room() < size {
		b.evictLocked(size)
	}
}

// Trim evicts files if the caches currently exceed their limit.
func (b *Budget) Trim() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.evictLocked(0)
}

// Usage returns the total size of all cached files and the current limit, in bytes.
func (b *Budget) Usage() (used, limit int64) {
	used, local := sizes(b.Files())
	all, onDisk := b.limits(local)
	return used, min(all, onDisk+used-local)
}

// room returns how many more bytes may be written to the disk, given that some space must stay free (see maxReserve).
func (b *Budget) room() int64 {
	free, total := b.Faults.DiskSpace(b.Dir)
	if total == 0 {
		return math.MaxInt64 / 2
	}
	return free - min(total/20, maxReserve)
}

// limits returns two size limits: one for all cached files, and one for the files on the disk that holds Budget.Dir.
// The argument is the current size of the cached files on that disk.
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
	canFreeEnough := need > 0 && short <= evictable
	margin := int64(0)
	if used+need > all || local+need > onDisk {
		margin = onDisk / 10
	}
	for _, f := range files {
		full := short > 0 && !f.OtherDisk
		var evict bool
		switch f.Class {
		case Spare:
			evict = full || used+need+margin > all || !f.OtherDisk && local+need+margin > onDisk
		case Active:
			evict = full && canFreeEnough
		case Unique:
			evict = full && canFreeEnough || unique > onDisk
		}
		if !evict || !f.Evict() {
			continue
		}
		used -= f.Size
		if !f.OtherDisk {
			local, short = local-f.Size, short-f.Size
		}
		if f.Class == Unique {
			unique -= f.Size
		}
	}
	b.credit = max(min(all-used, onDisk-local)-need, margin)
}

// sizes returns the total size of the files, and the size of the files that are on the same disk as Budget.Dir.
func sizes(files []File) (all, local int64) {
	for _, f := range files {
		all += f.Size
		if !f.OtherDisk {
			local += f.Size
		}
	}
	return all, local
}
