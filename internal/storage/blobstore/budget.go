package blobstore

import (
	"os"
	"time"

	"github.com/lockstep-ml/lockstep/internal/storage/cachebudget"
)

// Cached lists the files without a pin for a budget that the store shares with other caches. Those that are not in use, but
// were used at or after since, have the class recent.
func (s *Store) Cached(since time.Time, recent cachebudget.Class) []cachebudget.File {
	s.mu.Lock()
	defer s.mu.Unlock()
	parts, _ := s.partsLocked() // without the files that cannot be read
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

// evictUnused removes a file, unless it was used after it was listed.
func (s *Store) evictUnused(k storedFile) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	info, err := os.Stat(s.path(k.sub, k.name))
	if err != nil || !info.ModTime().Equal(k.used) || s.held[k.name] > 0 || s.reserved[k.name] > 0 {
		return false
	}
	return s.deleteLocked(k.sub, k.name) == nil
}
