// Package datacache is the directory in which the processes of a machine keep prepared datasets.
//
// # Terms
//
//	shard   the encoded records of one shard.Shard. Its name is the SHA-256 of its bytes, which is
//	        the checksum in the manifest
//	entry   any other result, such as manifests or an inferred table. Its name is a Key
//	key     a hash of the build and of everything that determines an entry
//	offer   an entry that says where on this machine a file with some SHA-256 lies
//
// The directory also has the machine's digest.Index, which bounds itself.
//
// # Sharing
//
// A name determines its content, so processes share a directory without locks. A file is written
// under a temporary name and then renamed. It is not synced: readers verify what they read, and a
// file that is missing or damaged is a cache miss. Before files are added, the least recently used
// ones are removed, so that the directory stays within Limit and within half of the disk space that
// it could use. Files of the last hour may take nine tenths of that space: a dataset is added in several steps,
// and its shards must still be there when the last has ended.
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

// Limit bounds the bytes of a directory, unless the files that are in use take more.
const Limit = 32 << 30

// useTime is how long a file counts as in use after it was opened or written.
const useTime = time.Hour

// maxFiles bounds the files of a directory, and with them the time to list it.
const maxFiles = 1 << 15

// The names of the files that belong to the cache. Others are left alone.
const (
	shardSuffix = ".shard"
	entrySuffix = ".entry"
	oldSuffix   = ".table" // of earlier versions; only ever removed
	// tempPattern is that of unfinished files, for os.CreateTemp. They are removed after useTime.
	tempPattern = "lockstep-*.tmp"
)

// ErrNoRoom means that the cache cannot take a file. Go on without the cache.
var ErrNoRoom = errors.New("the data cache has no room")

// Dir is the path of a cache. With "" there is none: nothing is found and nothing can be added.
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
	_ = os.Chtimes(d.path(name), now, now) // only the order of eviction depends on it
}

// MarkUsed marks shards as used now.
func (d Dir) MarkUsed(shards []string) {
	for _, name := range shards {
		d.touch(name + shardSuffix)
	}
}

// MakeRoom evicts files so that size more bytes fit. The shards in keep stay, even beyond Limit.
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
	_ = d.evict(others, min(max(usual-fixed, bytesOf(inUse)), full-fixed)) // on Windows another process may have a file open
	return nil
}

// Clear removes all files of the cache, including unfinished ones.
func (d Dir) Clear() error { return d.Trim(-1, time.Now().Add(2*useTime), nil) }

// UnusedSince returns the files that were last used well before a time.
func (d Dir) UnusedSince(t time.Time) []os.FileInfo {
	_, files := d.list(nil, t)
	return slices.DeleteFunc(files, func(f os.FileInfo) bool { return t.Sub(f.ModTime()) <= useTime })
}

// ClearUnusedSince removes the files of UnusedSince.
func (d Dir) ClearUnusedSince(t time.Time) error { return d.evict(d.UnusedSince(t), -1) }

// Trim marks the shards in keep as used now, and removes the least recently used of the other files
// until they take at most limit bytes.
func (d Dir) Trim(limit int64, now time.Time, keep []string) error {
	kept, others := d.list(keep, now)
	var errs []error
	for _, f := range kept {
		errs = append(errs, os.Chtimes(d.path(f.Name()), now, now))
	}
	return errors.Join(append(errs, d.evict(others, limit))...)
}

// list returns the shards in keep, and the other files of the cache. It removes the temporary files
// of processes that were killed: a live one loses at most an entry.
func (d Dir) list(keep []string, now time.Time) (kept, others []os.FileInfo) {
	keep = slices.Sorted(slices.Values(keep))
	entries, _ := os.ReadDir(string(d)) // what cannot be listed cannot be removed
	for _, entry := range entries {
		info, err := entry.Info()
		if err != nil || !info.Mode().IsRegular() {
			continue
		}
		name := entry.Name()
		temporary, _ := filepath.Match(tempPattern, name) // the pattern is valid
		switch _, found := slices.BinarySearch(keep, strings.TrimSuffix(name, shardSuffix)); {
		case found:
			kept = append(kept, info)
		case slices.Contains([]string{shardSuffix, entrySuffix, oldSuffix}, filepath.Ext(name)):
			others = append(others, info)
		case temporary && now.Sub(info.ModTime()) > useTime:
			_ = os.Remove(d.path(name)) // it only takes space
		}
	}
	return kept, others
}

// evict removes the least recently used of some files until the rest take at most limit bytes.
func (d Dir) evict(files []os.FileInfo, limit int64) error {
	slices.SortStableFunc(files, func(a, b os.FileInfo) int { return cmp.Compare(b.ModTime().UnixNano(), a.ModTime().UnixNano()) })
	var errs []error
	for i, f := range files {
		if limit -= f.Size(); limit < 0 || i >= maxFiles {
			if now, err := os.Stat(d.path(f.Name())); err == nil && now.ModTime().Sub(f.ModTime()) > useTime {
				continue // it has come into use since it was listed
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
