// Package store holds the encoded records of a split, readable at random. A table has one column
// for each shard.Plane. A column of fixed size stores record i at i*stride; one of variable length
// stores an index and the values without padding. Tables stay in memory up to MemoryLimit, and
// otherwise go to files, which later runs reuse if there is a cache directory.
package store

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// MemoryLimit is the number of bytes that the columns of a table may hold in memory before
// they go to files.
const MemoryLimit = 64 << 20

// Store says where tables are kept.
type Store struct {
	Cache string // directory of cached tables; "": tables are not cached
	Key   string // begins the names of cached tables
	Limit int64  // bytes of memory that tables may still take
	// Records is the expected size of the table that Fill makes, or 0. With it, memory is allocated
	// once, and a table that is too large goes to files at once.
	Records int64
}

// directory returns where tables that memory does not hold are written.
func (e *Store) directory() string {
	if e.Cache == "" {
		return os.TempDir()
	}
	return e.Cache
}

// Sweep removes what a process that was killed left half written. Nobody writes
// a table for a day.
func (e *Store) Sweep(now time.Time) {
	left, _ := filepath.Glob(filepath.Join(e.Cache, "lockstep-*.tmp")) // the pattern is good
	for _, file := range left {
		if info, err := os.Stat(file); err == nil && now.Sub(info.ModTime()) > 24*time.Hour {
			_ = os.Remove(file) // it stays if it must; it is only space
		}
	}
}

// TableFile returns the path of the file with a column.
func (e *Store) TableFile(number int) string {
	return filepath.Join(e.Cache, fmt.Sprintf("%s-%d.table", e.Key, number))
}

// isCached reports whether column number is kept and has size bytes. What is in it is
// checked by the shards' checksums.
func (e *Store) isCached(number int, size int64) bool {
	info, err := os.Stat(e.TableFile(number))
	return e.Cache != "" && err == nil && info.Size() == size
}

// Reuse opens the table that an earlier run kept for m, or returns nil.
func (e *Store) Reuse(m *shard.Manifest) *Table {
	complete := true
	open := func(number int, stride, n int64) Column {
		p := Column{Name: e.TableFile(number), Stride: stride, Cached: e.TableFile(number)}
		if complete = complete && e.isCached(number, stride*n); complete {
			var err error
			p.File, err = os.Open(p.Cached)
			complete = err == nil
		}
		return p
	}
	t := &Table{Records: m.Records}
	for i, p := range m.Planes {
		if !p.Variable {
			t.Columns = append(t.Columns, open(i, int64(p.Bytes()), m.Records))
			continue
		}
		index := open(i, shard.IndexBytes, m.Records)
		index.Size = p.Total * int64(p.Type.Size())
		values := open(valuesOf(i), 1, index.Size)
		index.values = &values
		t.Columns = append(t.Columns, index)
	}
	if !complete {
		_ = t.Close() // opened for reading only
		return nil
	}
	return t
}

// Evict marks the tables in use as used now, and removes the least recently used of the others
// until they take at most limit bytes.
func Evict(cacheDir string, limit int64, now time.Time, inUse []*Table) error {
	var errs []error
	used := map[string]bool{}
	for _, t := range inUse {
		for _, p := range t.files() {
			if used[p.Cached] = true; p.Cached != "" {
				errs = append(errs, os.Chtimes(p.Cached, now, now))
			}
		}
	}
	for _, t := range tablesByUse(cacheDir) {
		if file := filepath.Join(cacheDir, t.Name()); !used[file] {
			if limit -= t.Size(); limit < 0 {
				errs = append(errs, os.Remove(file))
			}
		}
	}
	return errors.Join(errs...)
}

// tablesByUse lists the tables that a directory keeps, the last used first.
func tablesByUse(cacheDir string) []os.FileInfo {
	var all []os.FileInfo
	files, _ := filepath.Glob(filepath.Join(cacheDir, "*.table")) // the pattern is good
	for _, file := range files {
		if info, err := os.Stat(file); err == nil {
			all = append(all, info)
		}
	}
	slices.SortStableFunc(all, func(a, b os.FileInfo) int { return cmp.Compare(b.ModTime().UnixNano(), a.ModTime().UnixNano()) })
	return all
}
