package remote

import (
	"crypto/sha256"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/lockstep-ml/lockstep/internal/storage/cachebudget"
)

// usedDir is the subdirectory that tracks when each download was last used. It has an empty file for each path that Get
// has returned, whose modification time is the time of the last use. The downloads' own times cannot serve this
// purpose, because they are set to those of their sources.
const usedDir = "used"

// useTime is how long a download is protected from eviction after Get returns it, because a command may still be
// reading it.
const useTime = 24 * time.Hour

func (c *Copies) usedFile(path string) string {
	name, _ := filepath.Rel(c.Dir, path) // This cannot fail, because the path is below c.Dir.
	return filepath.Join(c.Dir, usedDir, fmt.Sprintf("%.16x", sha256.Sum256([]byte(name))))
}

// markUsed records that a downloaded file or directory has just been used. It ignores errors, which can only cause
// earlier eviction.
func (c *Copies) markUsed(place string) {
	file := c.usedFile(place)
	if os.MkdirAll(filepath.Dir(file), 0o755) == nil && os.WriteFile(file, nil, 0o644) == nil {
		_ = os.Chtimes(file, time.Time{}, time.Now())
	}
}

// makeRoom evicts the least recently used downloads, so that size more bytes fit. The caller must hold the directory's
// lock.
func (c *Copies) makeRoom(size int64) {
	(&cachebudget.Budget{Dir: c.Dir, Limit: c.limit, Files: c.cached}).MakeRoom(max(size, 1))
}

// cached lists the downloaded files for eviction. A file counts as used whenever it or any of its parent directories is
// used.
func (c *Copies) cached() (files []cachebudget.File) {
	used := map[string]time.Time{} // used maps each directory to the time of its last use.
	for _, scheme := range []string{"http", "https", "s3"} {
		// Ignore errors: unreadable entries are skipped.
		_ = filepath.WalkDir(filepath.Join(c.Dir, scheme), func(path string, _ fs.DirEntry, _ error) error {
			last := used[filepath.Dir(path)]
			if mark, err := os.Stat(c.usedFile(strings.TrimSuffix(path, partSuffix))); err == nil && mark.ModTime().After(last) {
				last = mark.ModTime()
			}
			if info, err := os.Lstat(path); err == nil && info.IsDir() {
				used[path] = last
			} else if err == nil {
				f := cachebudget.File{Size: info.Size(), Used: last, Evict: func() bool { return c.evict(path) }}
				if time.Since(last) < useTime {
					f.Class = cachebudget.Pinned
				}
				files = append(files, f)
			}
			return nil
		})
	}
	return files
}

// evict deletes a downloaded file, along with any directories that become empty.
func (c *Copies) evict(path string) (gone bool) {
	for ; path != filepath.Clean(c.Dir) && os.Remove(path) == nil; path = filepath.Dir(path) {
		gone = true
		_ = os.Remove(c.usedFile(path)) // Ignore the error: most paths have no usage marker.
	}
	return gone
}
