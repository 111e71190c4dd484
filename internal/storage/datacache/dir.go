// Package datacache manages the directory in which the processes of a machine cache prepared datasets.
//
// # Terms
//
//   - A shard file holds the encoded records of one shard.Shard. It is named by its SHA-256, which is
//     also its checksum in the dataset's manifest.
//   - An entry is any other cached result, such as a manifest or an inferred table. It is named by a key.
//   - A key is a hash of the program's build and of all inputs that determine an entry (see [Key]).
//   - An offer is an entry that records where on this machine a file with a given SHA-256 can be found.
//
// The directory also holds the machine's digest.Index, which limits its own size.
//
// # Sharing
//
// A file's name determines its content, so processes can share the directory without locks. Each file is written under
// a temporary name and then renamed. Files are not synced to disk. Instead, readers verify what they read, and treat a
// missing or damaged file as a cache miss.
//
// # Eviction
//
// Before files are added, the least recently used ones are evicted. This keeps the directory within [Limit], and within
// half of the disk space available to it. Files used in the last hour may take up to nine tenths of that space. The
// reason is that a dataset is added in several steps, and its first shards must still be there when the last step ends.
package datacache

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
)

// Limit is the maximum size of a cache directory in bytes. Files that are in use may exceed it.
const Limit = 32 << 30

// useTime is how long a file counts as in use after it was opened or written.
const useTime = time.Hour

// maxFiles limits the number of files that survive an eviction, so that listing the cache directory stays quick.
const maxFiles = 1 << 15

// These suffixes and patterns identify the files that belong to the cache. Any other files in the directory are left
// alone.
const (
	shardSuffix = ".shard"
	entrySuffix = ".entry"
	oldSuffix   = ".table" // oldSuffix marks files from earlier releases. They are evicted but never read.
	// tempPattern is the os.CreateTemp pattern for unfinished files. Such files are deleted once they are older than
	// useTime.
	tempPattern = "lockstep-*.tmp"
)

// ErrNoRoom means that a file cannot be added to the cache. Continue without the cache.
var ErrNoRoom = errors.New("there is not enough disk space for the data cache")

// Dir is the path of a data cache directory. The empty string disables caching, so that nothing is found and nothing
// can be added.
type Dir string

func (d Dir) path(name string) string { return filepath.Join(string(d), filepath.Base(name)) }

// open opens a file and marks it as used.
func (d Dir) open(name string) (*os.File, error) {
	if d == "" {
		return nil, os.ErrNotExist
	}
	d.touch(name)
	return atomicfile.Open(d.path(name))
}

func (d Dir) touch(name string) {
	now := time.Now()
	_ = os.Chtimes(d.path(name), now, now) // Ignore the error: the time only affects the eviction order.
}

// MarkUsed marks shards as recently used, which postpones their eviction.
func (d Dir) MarkUsed(shards []string) {
	for _, name := range shards {
		d.touch(name + shardSuffix)
	}
}

// MakeRoom evicts files so that size more bytes fit. The shards listed in keep are never evicted, even if they exceed
// Limit.
func (d Dir) MakeRoom(size int64, keep []string) error {
	if d == "" {
		return ErrNoRoom
	}
	if err := os.MkdirAll(string(d), 0o700); err != nil {
		return err
	}
	return d.makeRoom(size, keep, Limit, d.FreeBytes())
}

// FreeBytes returns the free space of the directory's disk, or a huge number if that is unknown.
func (d Dir) FreeBytes() int64 {
	if free, total := (machine.Faults{}).DiskSpace(string(d)); total > 0 {
		return free
	}
	return math.MaxInt64 / 2
}

func (d Dir) makeRoom(size int64, keep []string, limit, free int64) error {
	kept, others := d.list(keep, time.Now())
	fixed, space := size+bytesOf(kept), free+bytesOf(kept)+bytesOf(others)
	usual, full := min(limit, space/2), space-space/10
	if fixed > full {
		return fmt.Errorf("%w: %d bytes would fill the disk of %s", ErrNoRoom, size, d)
	}
	inUse := slices.DeleteFunc(slices.Clone(others), func(f os.FileInfo) bool { return time.Since(f.ModTime()) > useTime })
	// Ignore the error: on Windows, a file cannot be deleted while another process has it open.
	_ = d.evict(others, min(max(usual-fixed, bytesOf(inUse)), full-fixed))
	return nil
}

// Clear removes all files of the cache, including unfinished ones.
func (d Dir) Clear() error { return d.Trim(-1, time.Now().Add(2*useTime), nil) }

// UnusedSince returns the cached files that were last used more than an hour before t.
func (d Dir) UnusedSince(t time.Time) []os.FileInfo {
	_, files := d.list(nil, t)
	return slices.DeleteFunc(files, func(f os.FileInfo) bool { return t.Sub(f.ModTime()) <= useTime })
}

// ClearUnusedSince deletes the cached files that were last used more than an hour before t.
func (d Dir) ClearUnusedSince(t time.Time) error { return d.evict(d.UnusedSince(t), -1) }

// Trim evicts the least recently used files until the remaining ones take at most limit bytes. The shards listed in
// keep are exempt. They do not count toward the limit, and are marked as recently used.
func (d Dir) Trim(limit int64, now time.Time, keep []string) error {
	kept, others := d.list(keep, now)
	var errs []error
	for _, f := range kept {
		errs = append(errs, os.Chtimes(d.path(f.Name()), now, now))
	}
	return errors.Join(append(errs, d.evict(others, limit))...)
}

// list returns the cache's files in two groups: the shards that the caller wants to keep, and all others. It also
// deletes stale temporary files, which killed processes leave behind. If such a file's writer is still alive, the only
// harm is one lost cache entry.
func (d Dir) list(keep []string, now time.Time) (kept, others []os.FileInfo) {
	keep = slices.Sorted(slices.Values(keep))
	entries, _ := os.ReadDir(string(d)) // Ignore the error: files that cannot be listed are simply not evicted.
	for _, entry := range entries {
		info, err := entry.Info()
		if err != nil || !info.Mode().IsRegular() {
			continue
		}
		name := entry.Name()
		temporary, _ := filepath.Match(tempPattern, name) // Match fails only for a malformed pattern, and this one is valid.
		switch _, found := slices.BinarySearch(keep, strings.TrimSuffix(name, shardSuffix)); {
		case found:
			kept = append(kept, info)
		case slices.Contains([]string{shardSuffix, entrySuffix, oldSuffix}, filepath.Ext(name)):
			others = append(others, info)
		case temporary && now.Sub(info.ModTime()) > useTime:
			_ = os.Remove(d.path(name)) // Ignore the error: a leftover file only wastes space.
		}
	}
	return kept, others
}

// evict deletes the least recently used of the given files until the rest take at most limit bytes.
func (d Dir) evict(files []os.FileInfo, limit int64) error {
	slices.SortStableFunc(files, func(a, b os.FileInfo) int { return cmp.Compare(b.ModTime().UnixNano(), a.ModTime().UnixNano()) })
	var errs []error
	for i, f := range files {
		limit -= f.Size()
		if limit < 0 || i >= maxFiles {
			if now, err := os.Stat(d.path(f.Name())); err == nil && now.ModTime().Sub(f.ModTime()) > useTime {
				continue // The file has been used since it was listed, so keep it.
			}
			if err := os.Remove(d.path(f.Name())); !errors.Is(err, os.ErrNotExist) {
				errs = append(errs, err)
			}
		}
	}
	return errors.Join(errs...)
}

func bytesOf(files []os.FileInfo) (n int64) {
	for _, f := range files {
		n += f.Size()
	}
	return n
}
