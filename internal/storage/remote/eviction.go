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

// usedDir has an empty file for each path that Get has returned, whose time is that of the last call. The copies
// themselves have the times of their sources.
const usedDir = "used"

// useTime is the period after Get in which a command may still read a copy.
const useTime = 24 * time.Hour

func (c *Copies) usedFile(path string) string {
	name, _ := filepath.Rel(c.Dir, path) // it is below Dir
	return filepath.Join(c.Dir, usedDir, fmt.Sprintf("%.16x", sha256.Sum256([]byte(name))))
}

// markUsed records the use of a file or folder. If that fails, it is only evicted sooner.
func (c *Copies) markUsed(place string) {
	file := c.usedFile(place)
	if os.MkdirAll(filepath.Dir(file), 0o755) == nil && os.WriteFile(file, nil, 0o644) == nil {
		_ = os.Chtimes(file, time.Time{}, time.Now())
	}
}

// makeRoom evicts the least recently used copies, so that size more bytes fit. The folder must be locked.
func (c *Copies) makeRoom(size int64) {
	(&cachebudget.Budget{Dir: c.Dir, Limit: c.limit, Files: c.cached}).MakeRoom(max(size, 1))
}

// cached lists the copies. The last use of one is the latest of itself and the folders above it.
func (c *Copies) cached() (files []cachebudget.File) {
	used := map[string]time.Time{} // of folders
	for _, scheme := range []string{"http", "https", "s3"} {
		_ = filepath.WalkDir(filepath.Join(c.Dir, scheme), func(path string, _ fs.DirEntry, _ error) error { // skips what it cannot read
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

// evict removes a copy, and the folders that it leaves empty.
func (c *Copies) evict(path string) (gone bool) {
	for ; path != filepath.Clean(c.Dir) && os.Remove(path) == nil; path = filepath.Dir(path) {
		gone = true
		_ = os.Remove(c.usedFile(path)) // most have none
	}
	return gone
}
