package blobstore

import (
	"slices"
	"time"
)

// trimAge is how long a file must have been unused before Trim may evict it. The delay protects unfinished uploads,
// because no job refers to an upload until all of it has arrived.
const trimAge = 24 * time.Hour

// UseWholeDisk lifts the store's size limit, so that only the disk's capacity bounds it. It does nothing if the disk's
// size is unknown. Call it before the store is first used, and then call Trim periodically.
func (s *Store) UseWholeDisk() {
	if _, total := s.Faults.DiskSpace(s.dir); total > 0 {
		s.limit = 1 << 60 // This limit is effectively infinite, but the sum of two sizes still cannot overflow.
	}
}

// Trim shrinks the store toward the given size by evicting the least recently used files. It evicts only files that
// have not been used for a day, and never those that are pinned or in use.
func (s *Store) Trim(size int64, now time.Time) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.bytes <= size {
		return nil
	}

	all, keep := s.unpinnedLocked(), s.keep()
	slices.SortFunc(all, func(a, b storedFile) int { return a.used.Compare(b.used) })
	for _, k := range all {
		if s.bytes > size && !keep[k.name] && now.Sub(k.used) > trimAge {
			if err := s.deleteLocked(k.sub, k.name); err != nil {
				return err
			}
		}
	}
	return nil
}
