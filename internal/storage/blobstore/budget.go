package blobstore

import (
	"os"
	"time"

	"github.com/lockstep-ml/lockstep/internal/storage/cachebudget"
)

// Cached lists the store's unpinned and partly received files, so that a disk budget shared with other caches can evict
// them. Files that are in use get the class [cachebudget.Pinned]. The caller chooses the class for recently used files,
// and the time from which a use counts as recent. All other files get the class [cachebudget.Spare].
func (s *Store) Cached(since time.Time, recent cachebudget.Class) []cachebudget.File {
	s.mu.Lock()
	defer s.mu.Unlock()
	parts, _ := s.partsLocked() // If the partial files cannot be listed, leave them out.
	all, keep := append(s.unpinnedLocked(), parts...), s.keep()
	files := make([]cachebudget.File, len(all))
	for i, k := range all {
		files[i] = cachebudget.File{Size: k.size, Used: k.used, Evict: func() bool { return s.evictUnused(k) }}
		if keep[k.name] || s.pins[k.name] || k.pending > 0 {
			files[i].Class = cachebudget.Pinned
		} else if !k.used.Before(since) {
			files[i].Class = recent
		}
	}
	return files
}

// evictUnused deletes a file and reports whether it did. It keeps a file that has been used since it was listed, is
// held, or is being received.
func (s *Store) evictUnused(k storedFile) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	info, err := os.Stat(s.path(k.sub, k.name))
	if err != nil || !info.ModTime().Equal(k.used) || s.held[k.name] > 0 || s.reserved[k.name] > 0 {
		return false
	}
	return s.deleteLocked(k.sub, k.name) == nil
}
