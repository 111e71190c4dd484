package datacache

import (
	"os"
	"time"

	"github.com/lockstep-ml/lockstep/internal/storage/cachebudget"
)

// Cached lists the cache's files, so that a disk budget shared with other caches can evict them. Files that were used
// at or after the given time are marked as pinned, which protects them from eviction.
func (d Dir) Cached(since time.Time) []cachebudget.File {
	_, all := d.list(nil, time.Now())
	files := make([]cachebudget.File, len(all))
	for i, f := range all {
		files[i] = cachebudget.File{Size: f.Size(), Used: f.ModTime(), Evict: func() bool {
			now, err := os.Stat(d.path(f.Name()))
			return err == nil && now.ModTime().Equal(f.ModTime()) && os.Remove(d.path(f.Name())) == nil
		}}
		if !f.ModTime().Before(since) {
			files[i].Class = cachebudget.Pinned
		}
	}
	return files
}
